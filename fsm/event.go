package fsm

import (
	"slices"
	"strings"
)

// Kinds of Event that the state machine produces or treats specially.
const (
	EventWorker   = "worker"
	EventApp      = "app"
	EventDriver   = "driver"
	EventExecutor = "executor"
	EventOperator = "operator"
	// EventOutage is a time without a leader that was more than a failover.
	EventOutage = "outage"
	// EventDiagnosis holds what the leader has found out about an application or driver in trouble.
	EventDiagnosis = "diagnosis"
	// EventClient is an action that needed no credential. The state does not retain it, or any caller could displace
	// the actions of operators.
	EventClient = "client"
)

const (
	// MaxActions is the number of events that the state retains; see Event.Retained.
	MaxActions = 1000
	// maxEventText bounds each text field of an Event, and with MaxActions the memory of the retained ones.
	maxEventText = 512
	// seqPerEntry is the range of Event.Seq that belongs to one log index.
	seqPerEntry = 100_000
)

// Event is an entry of the cluster's history (ADR 0046); adminapi.Event documents the fields. Apply sets Seq,
// TimeMillis and Term from the log entry, so every replica produces the same events.
type Event struct {
	Seq                                           uint64 `codec:",omitempty"`
	TimeMillis                                    int64  `codec:",omitempty"`
	Kind                                          string `codec:",omitempty"`
	Term                                          uint64 `codec:",omitempty"`
	Node, Subject, Message, Reason, Actor, Remote string `codec:",omitempty"`
	Failure                                       bool   `codec:",omitempty"`
	Name, User, Diagnosis, Next                   string `codec:",omitempty"`
}

// Retained reports whether the state keeps the event, so that no number of other events can displace it.
func (e Event) Retained() bool { return e.Kind == EventOperator || e.Kind == EventOutage }

// Bounded returns e with long texts truncated.
func (e Event) Bounded() Event {
	for _, text := range []*string{
		&e.Kind, &e.Node, &e.Subject, &e.Message, &e.Reason, &e.Actor, &e.Remote,
		&e.Name, &e.User, &e.Diagnosis, &e.Next,
	} {
		*text = truncateTo(*text, maxEventText)
	}
	return e
}

// RecordEvent passes an event to every replica. Value: nil.
type RecordEvent struct {
	Meta
	Event Event
}

func (t *tx) recordEvent(c RecordEvent) (any, error) {
	t.record(c.Event)
	if c.Event.Retained() {
		t.putAction(t.events[0])
	}
	return nil, nil
}

// record adds an event to the command's Result. If its subject is a driver, an application or one of its executors,
// the event gets the name and user, so that it stays readable when the job is no longer retained.
func (t *tx) record(e Event) {
	appID, _, _ := strings.Cut(e.Subject, "/")
	if a := t.app(appID); a != nil {
		e.Name = a.Name
		e.User = a.SharingUser() // in cluster mode, User is that of the worker
	} else if d := t.driver(e.Subject); d != nil {
		e.Name = d.Name
		e.User = d.User
	}
	e.Seq = t.index*seqPerEntry + uint64(len(t.events))
	e.TimeMillis = t.meta.NowMillis
	e.Term = t.term
	t.events = append(t.events, e.Bounded())
}

// recordEnd records that an application or driver has reached the final state with the given name.
func (t *tx) recordEnd(kind, id, state, reason string) {
	message := strings.ToLower(state)
	switch message {
	case "error":
		message = "failed"
	case "unknown":
		message = "ended with an unknown outcome"
	case "relaunching":
		message = "relaunched"
	}
	t.record(Event{Kind: kind, Subject: id, Message: message, Reason: reason,
		Failure: message != "finished" && message != "killed"})
}

func (t *tx) putAction(e Event) {
	t.digest.add(t.sums.sum(kindAction, e))
	t.tables.actions.set(numberKey(e.Seq), e)
	if actions := t.tables.actions.latest(); actions.Len() > MaxActions {
		_, oldest, _ := actions.Min()
		t.deleteAction(oldest)
	}
}

func (t *tx) deleteAction(e Event) {
	t.digest.subtract(t.sums.sum(kindAction, e))
	t.tables.actions.del(numberKey(e.Seq))
}

// Actions returns the retained events, oldest first.
func (v View) Actions() []Event { return v.state().tables.actions.collect(anyKey) }

// LastAction returns the newest retained event that has one of the messages, or the zero value.
func (v View) LastAction(messages ...string) (last Event) {
	v.state().tables.actions.scan(anyKey, func(e Event) bool {
		if slices.Contains(messages, e.Message) {
			last = e
		}
		return true
	})
	return last
}
