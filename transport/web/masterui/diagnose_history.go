package masterui

import (
	"context"
	"slices"

	"raftmaster/transport/adminapi"
)

// Public reports whether callers without credentials may read the state and the history.
func (h *Handler) Public() bool { return h.auth.Public() }

// Diagnose returns for the history why an application's executors fail, or "", and the advice for a known cause. Every
// reader will see the result, so it reads only logs that every reader may.
func (h *Handler) Diagnose(ctx context.Context, appID string) (diagnosis, next string) {
	authenticated := !h.Public() // every reader has then presented a credential
	why, _ := h.whyWaiting(ctx, authenticated, appID)
	if why.Unreached != nil {
		return why.Text, why.Next
	}
	if why.Exits == nil {
		return h.diagnoseLastFailure(ctx, authenticated, appID)
	}
	if _, found := h.recordedCause(appID, &why.Exits.Last); found && why.Exits.LogError != "" {
		return "", "" // recording it again would keep it from ever expiring
	}
	if why.Exits.Cause != "" {
		return why.Exits.Cause, why.Next
	}
	return why.Text, why.Next
}

// diagnoseLastFailure is Diagnose for a failure that keeps nothing waiting, such as one after hours of work.
func (h *Handler) diagnoseLastFailure(ctx context.Context, authenticated bool, appID string) (diagnosis, next string) {
	suspects := h.opts.Details.Suspects(appID)
	if suspects.LastFailed == nil {
		return "", ""
	}
	c := h.readCause(ctx, authenticated, appID, suspects.LastFailed)
	if c.line == "" && c.advice == "" {
		return "", ""
	}
	why := adminapi.WhyWaiting{Exits: &adminapi.Exits{
		Last: *suspects.LastFailed, DriverAddress: suspects.DriverAddress, DriverSource: suspects.DriverSource,
	}}
	h.explainExits(&why, c)
	return why.Exits.Cause, why.Next
}

// recordedCause returns the last diagnosis of an application in the history, unless it is too old to be about the
// executor. It stands in for a log that is gone.
func (h *Handler) recordedCause(appID string, executor *adminapi.RemovedExecutor) (cause, bool) {
	oldest := executor.EndMillis - adminapi.DiagnosisLifetime.Milliseconds()
	for _, e := range slices.Backward(h.opts.Events.All()) {
		if e.Kind == adminapi.KindDiagnosis && e.Subject == appID && e.TimeMillis > oldest {
			return cause{line: e.Diagnosis, advice: e.Next}, true
		}
	}
	return cause{}, false
}
