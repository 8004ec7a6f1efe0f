package masterui

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

// findUnreached returns one of the running suspects that has not reached the driver, or nil. Neither the worker nor the
// driver tells the master of that, so the only evidence is the executor's log. An unreadable log proves nothing.
func (h *Handler) findUnreached(ctx context.Context, authenticated bool, appID string, suspects adminapi.Suspects,
) *adminapi.Executor {
	if len(suspects.Running) == 0 {
		return nil
	}
	return h.unreached.get(causeKey{appID, authenticated}, h.opts.Now(), func() *adminapi.Executor {
		// Other callers share the result, so it must not depend on this one staying connected.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), causeTimeout)
		defer cancel()
		unreached := wait.Map(suspects.Running, func(e adminapi.Executor) bool {
			log, err := h.readWorkerLog(ctx, authenticated, adminapi.LogQuery{
				App: appID, Executor: strconv.Itoa(e.ID), Stream: "stderr", Length: causeLogBytes,
			})
			complete := err == nil && log.End == log.Size
			return complete && stillConnecting(log.Text, suspects.DriverAddress)
		})
		if i := slices.Index(unreached, true); i >= 0 {
			return &suspects.Running[i]
		}
		return nil
	})
}

// stillConnecting reports whether an executor's whole log shows that it is trying to connect to its driver. Spark 3.5
// and 4.3 log nothing between setting up security and the first timeout, which takes 120 s by default.
func stillConnecting(log, driverAddress string) bool {
	// Log settings can hide either line: spark.log.level applies from between the two.
	if strings.Contains(log, "Successfully created connection to") || strings.Contains(log, "Connecting to driver") {
		return false
	}
	if strings.Contains(log, "Started daemon with process name") && strings.Contains(log, "Changing view acls") {
		return true
	}
	// Without lines at level INFO, the timeout is the first sign. It names the driver by its IP address.
	port := driverAddress[strings.LastIndex(driverAddress, ":")+1:]
	return strings.Contains(log, ":"+port+" timed out")
}
