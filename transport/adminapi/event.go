package adminapi

import (
	"net/url"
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
}

// EventTable is the table behind SelectEvents.
var EventTable = Table[Event]{
	Search: []string{"subject", "reason"}, Time: "time_millis", Filters: []string{"kind", "actor"},
}

// eventKinds holds the values of Event.Kind.
var eventKinds = strings.Fields(`operator client worker app driver executor leader takeover peer-lost peer-stopped
	peer-back non-member storage digest stalled raft-restarted refused security log-level drill`)

// SelectEvents is Table.Select for events, with the filters "kind" and "actor". The parameter "subject" selects the
// events whose Subject or Reason contains the text, and those of all applications with that name and their executors.
// "failed=true" selects failures. "after" selects a higher Seq; the caller must validate it and list it in other.
func SelectEvents(events []Event, params url.Values, now time.Time, other ...string) (Page[Event], error) {
	subject := strings.TrimSpace(params.Get("subject"))
	failed := params.Get("failed")
	if valid := []string{"true", "false"}; failed != "" && !slices.Contains(valid, failed) {
		return Page[Event]{}, unknownValue("value of failed", failed, valid)
	}
	for kind := range strings.SplitSeq(params.Get("kind"), ",") {
		if kind != "" && !slices.Contains(eventKinds, kind) {
			return Page[Event]{}, unknownValue("kind", kind, eventKinds)
		}
	}
	named := map[string]bool{} // the history also knows the names of applications that are no longer retained
	for _, e := range events {
		if e.Reason == subject && e.Kind == KindApp && e.Message == "registered" {
			named[e.Subject] = true
		}
	}
	after, _ := strconv.ParseUint(params.Get("after"), 10, 64)
	table := EventTable
	text := strings.ToLower(subject)
	table.Where = func(e *Event) bool {
		if after > 0 && e.Seq <= after {
			return false
		}
		if failed == "true" && !e.Failure {
			return false
		}
		app, _, _ := strings.Cut(e.Subject, "/")
		return text == "" || named[app] || strings.Contains(strings.ToLower(e.Subject+"\n"+e.Reason), text)
	}
	return table.Select(events, params, now, append(other, "subject", "failed")...)
}
