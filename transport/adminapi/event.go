package adminapi

import (
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Event is an entry in the history of the cluster.
type Event struct {
	// Seq increases, with gaps. An event without Node has the same Seq on every master.
	Seq        uint64 `json:"seq"`
	TimeMillis int64  `json:"time_millis"`
	// Kind is a stable code, such as "worker", "app", "driver", "executor", "leader" or "operator"; see
	// docs/operations/monitoring.md. Programs must not match on Message or Reason.
	Kind string `json:"kind"`
	Term uint64 `json:"term"`
	// Node is set if only one master has the event, to the address of that master.
	Node string `json:"node"`
	// Subject is the ID of a worker, application, driver or executor, or the address of a master or host.
	Subject string `json:"subject"`
	// Message is what happened to the subject, such as "lost", and Reason holds the details.
	Message string `json:"message"`
	Reason  string `json:"reason"`
	// Actor is the name of the token that an operator used, "local" for a caller on the master's machine without one,
	// or else the caller's IP address.
	Actor string `json:"actor"`
	// Remote is the source address of a request or registration. It may lack the port.
	Remote string `json:"remote"`
	// Failure marks a lost worker or master, a master's internal fault, and work that ended abnormally.
	Failure bool `json:"failure"`
	// Name and User are those of the application or driver that the event is about.
	Name string `json:"name"`
	User string `json:"user"`
	// Diagnosis is the leader's last finding about the job of a failure, usually a line of its log. Next is the advice
	// for it. They are added when the event is read, so they may be missing for a few seconds after the failure.
	Diagnosis string `json:"diagnosis"`
	Next      string `json:"next"`
}

// KindDiagnosis is the Kind of the events from which failures get their Diagnosis.
const KindDiagnosis = "diagnosis"

const (
	// DiagnosisLifetime is how long a diagnosis explains later failures of its job.
	DiagnosisLifetime = 10 * time.Minute
	// diagnosisDelay is how long after an executor's failure a diagnosis still explains it.
	diagnosisDelay = time.Minute
)

// JobID returns Subject without the number of an executor.
func (e *Event) JobID() string {
	id, _, _ := strings.Cut(e.Subject, "/")
	return id
}

// EventTable is the table behind SelectEvents.
var EventTable = Table[Event]{
	Search: []string{"subject", "reason", "name", "user"}, Time: "time_millis", Filters: []string{"kind", "actor"},
}

// masterKinds holds the kinds of the events that a master records about itself or another. Their subject is an address.
var masterKinds = strings.Fields(`peer-lost peer-stopped peer-back non-member storage digest stalled raft-restarted
	entries-lost`)

// eventKinds holds the values of Event.Kind.
var eventKinds = slices.Concat(
	strings.Fields("operator client worker app driver executor diagnosis outage leader takeover isolated"),
	masterKinds,
	strings.Fields("refused security log-level drill"))

// SelectEvents is Table.Select for events, with the filters "kind" and "actor". The parameter "subject" selects the
// events whose Subject, Reason, Name or User contains the text, or one of them if it is repeated.
// "failed=true" selects failures. "after" selects a higher Seq; the caller must validate it and list it in other.
func SelectEvents(events []Event, params url.Values, now time.Time, other ...string) (Page[Event], error) {
	failed := params.Get("failed")
	if valid := []string{"true", "false"}; failed != "" && !slices.Contains(valid, failed) {
		return Page[Event]{}, unknownValue("value of failed", failed, valid)
	}
	for kind := range strings.SplitSeq(params.Get("kind"), ",") {
		if kind != "" && !slices.Contains(eventKinds, kind) {
			return Page[Event]{}, unknownValue("kind", kind, eventKinds)
		}
	}
	after, _ := strconv.ParseUint(params.Get("after"), 10, 64)
	table := EventTable
	var subjects []func(*Event) bool
	for _, text := range params["subject"] {
		subjects = append(subjects, mentions(text))
	}
	table.Where = func(e *Event) bool {
		if after > 0 && e.Seq <= after {
			return false
		}
		if failed == "true" && !e.Failure {
			return false
		}
		for _, matches := range subjects {
			if matches(e) {
				return true
			}
		}
		return len(subjects) == 0
	}
	page, err := table.Select(events, params, now, append(other, "subject", "failed")...)
	addDiagnoses(page.Rows, events)
	return page, err
}

// mentions returns the test for one value of the parameter "subject".
func mentions(text string) func(*Event) bool {
	text = strings.ToLower(strings.TrimSpace(text))
	if text == "" {
		return func(*Event) bool { return true }
	}
	contains := func(s string) bool { return strings.Contains(s, text) }
	// 10.0.0.1 is not a part of 10.0.0.12, nor is worker-2 a part of worker-2027.
	if net.ParseIP(text) != nil || WorkerHostName.MatchString(text) {
		contains = regexp.MustCompile(`(^|\D)` + regexp.QuoteMeta(text) + `(\D|$)`).MatchString
	}
	return func(e *Event) bool {
		return contains(strings.ToLower(e.Subject + "\n" + e.Reason + "\n" + e.Name + "\n" + e.User))
	}
}

// addDiagnoses replaces each failure in rows that the history explains by a copy with the diagnosis.
func addDiagnoses(rows []*Event, history []Event) {
	diagnoses := map[string][]*Event{}
	for i := range history {
		if d := &history[i]; d.Kind == KindDiagnosis {
			diagnoses[d.Subject] = append(diagnoses[d.Subject], d)
		}
	}
	for i, e := range rows {
		if !e.Failure || e.Kind == KindDiagnosis {
			continue
		}
		for _, d := range slices.Backward(diagnoses[e.JobID()]) {
			if d.explains(e) {
				explained := *e
				explained.Diagnosis = d.Diagnosis
				explained.Next = d.Next
				rows[i] = &explained
				break
			}
		}
	}
}

// explains reports whether e, a diagnosis, is about the given failure of its job.
func (e *Event) explains(failure *Event) bool {
	delay := time.Duration(e.TimeMillis-failure.TimeMillis) * time.Millisecond
	jobHasEnded := failure.Subject == e.Subject
	return delay > -DiagnosisLifetime && (jobHasEnded || delay < diagnosisDelay)
}
