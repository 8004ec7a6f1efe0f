package adminapi

import (
	"maps"
	"net/url"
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

// SelectEvents is Table.Select for events, with the filters "kind" and "actor". The parameter "subject" is a synonym
// for "q": it selects the events whose Subject or Reason contains the text. "failed=true" selects failures.
func SelectEvents(events []Event, params url.Values, now time.Time, other ...string) (Page[Event], error) {
	if params.Get("subject") != "" {
		params = maps.Clone(params)
		params["q"] = params["subject"]
	}
	switch failed := params.Get("failed"); failed {
	case "", "false":
	case "true":
		var failures []Event
		for _, e := range events {
			if e.Failure {
				failures = append(failures, e)
			}
		}
		events = failures
	default:
		return Page[Event]{}, unknownValue("value of failed", failed, []string{"true", "false"})
	}
	return EventTable.Select(events, params, now, append(other, "subject", "failed")...)
}
