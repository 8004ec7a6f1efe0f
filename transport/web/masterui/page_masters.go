package masterui

import (
	"net/http"
	"net/url"
	"slices"

	"raftmaster/transport/adminapi"
)

// shownFailovers is the number of elections on the page. The others are among the events.
const shownFailovers = 10

func (h *Handler) mastersPage(_ *http.Request, v *view) (page, error) {
	var data struct {
		Failovers []adminapi.LeaderChange
		Takeovers map[uint64]string // the outcome, by term
		Settings  *EnvironmentSection
	}
	changes := v.Status.LeaderChanges
	data.Failovers = slices.Clone(changes[max(0, len(changes)-shownFailovers):])
	data.Takeovers = map[uint64]string{}
	slices.Reverse(data.Failovers)
	events, err := h.selectEvents(url.Values{"kind": {"takeover"}})
	for _, e := range events {
		data.Takeovers[e.Term] = e.Reason
	}
	if h.opts.Environment != nil {
		data.Settings = &h.opts.Environment()[0]
	}
	return page{Template: "masters", Data: data, Title: "Masters", Section: "/masters/"}, err
}
