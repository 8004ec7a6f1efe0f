package masterui

import (
	"encoding/json"
	"net/http"
	"testing"

	"raftmaster/transport/adminapi"
)

func TestEventsAfterAndLimit(t *testing.T) {
	f := newFixture(leaderStatus())
	for range 5 {
		f.events.add(adminapi.Event{Kind: "worker"})
	}
	var a adminapi.EventsResponse
	if err := json.Unmarshal(f.get("/v1/events?after=2&limit=2").Body.Bytes(), &a); err != nil {
		t.Fatal(err)
	}
	if len(a.Events) != 2 || a.Events[0].Seq != 3 || a.Node != "10.0.0.1:7077" {
		t.Errorf("%+v", a)
	}
	for _, q := range []string{"after=x", "after=-1", "limit=many"} {
		if w := f.get("/v1/events?" + q); w.Code != http.StatusBadRequest {
			t.Errorf("%s: %d", q, w.Code)
		}
	}
}
