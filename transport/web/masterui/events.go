package masterui

import (
	"net/http"
	"net/url"
	"strings"

	"raftmaster/transport/adminapi"
)

const maxEventsPerResponse = 1000

// serveEvents serves /v1/events?after=SEQ: the events with a higher sequence number, oldest first, filtered as in
// adminapi.SelectEvents. A client may continue on any master.
func (h *Handler) serveEvents(r *http.Request) (any, error) {
	if _, err := uintParam(r, "after"); err != nil {
		return nil, err
	}
	events, err := h.selectEvents(h.eventQuery(r), "after")
	if err != nil {
		return nil, err
	}
	events = events[:min(len(events), maxEventsPerResponse)]
	response := adminapi.EventsResponse{
		Node: h.opts.State.Brief().Address, Events: []adminapi.Event{},
		HostNames: adminapi.HostNamesIn(events, h.opts.Details.HostName),
	}
	for _, e := range events {
		response.Events = append(response.Events, *e)
	}
	return response, nil
}

// eventQuery returns the parameters of a request. To a subject that names a host it adds the host's address, by which
// events know most workers.
func (h *Handler) eventQuery(r *http.Request) url.Values {
	params := r.URL.Query()
	if name := strings.TrimSpace(params.Get("subject")); name != "" {
		params["subject"] = append(params["subject"], h.opts.Details.HostAddresses(name)...)
	}
	return params
}

// selectEvents returns the events that params select. The caller handles the parameters named in other.
func (h *Handler) selectEvents(params url.Values, other ...string) ([]*adminapi.Event, error) {
	p, err := adminapi.SelectEvents(h.opts.Events.All(), params, h.opts.Now(), other...)
	return p.Rows, err
}
