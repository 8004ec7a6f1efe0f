package masterui

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

func TestEventsAfterAndLimit(t *testing.T) {
	f := newFixture(leaderStatus())
	for range 5 {
		f.events.add(adminapi.Event{Kind: "worker"})
	}
	var a adminapi.EventsResponse
	require.NoError(t, json.Unmarshal(f.get("/v1/events?after=2&limit=2").Body.Bytes(), &a))
	require.Len(t, a.Events, 2)
	assert.EqualValues(t, 3, a.Events[0].Seq)
	assert.Equal(t, "10.0.0.1:7077", a.Node)
	for _, q := range []string{"after=x", "after=-1", "limit=many"} {
		assert.Equal(t, http.StatusBadRequest, f.get("/v1/events?"+q).Code, q)
	}
}

func (f *fakeDetails) HostAddresses(name string) []string {
	return map[string][]string{"w1": {"192.0.2.1"}}[name]
}

func TestEventsOfAHostName(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.Details = &fakeDetails{}
	f.events.add(adminapi.Event{Kind: "app", Subject: "app-1", Name: "flow1"})
	f.events.add(adminapi.Event{Kind: "worker", Subject: "worker-1-192.0.2.1-7078", Message: "lost"})
	f.events.add(adminapi.Event{Kind: "worker", Subject: "worker-1-192.0.2.12-7078", Message: "lost"})
	for _, path := range []string{"/v1/events", "/events/"} {
		body := f.get(path + "?subject=w1").Body.String()
		assert.Contains(t, body, "192.0.2.1-", path)
		assert.NotContains(t, body, "192.0.2.12", path)
	}
}

func (f *fakeDetails) HostName(address string) string {
	return map[string]string{"192.0.2.1": "w1.example.com"}[address]
}

func TestEventsShowHostNames(t *testing.T) {
	const worker = "worker-20260102030405-192.0.2.1-7078"
	f := newFixture(leaderStatus())
	f.events.add(adminapi.Event{Kind: "worker", Subject: worker, Message: "lost", Reason: "192.0.2.1:7078 is gone"})
	f.events.add(adminapi.Event{Kind: "executor", Subject: "app-1/0", Reason: "on " + worker + ": EXITED"})
	f.events.add(adminapi.Event{Kind: "operator", Subject: "192.0.2.1", Message: "drain", Remote: "192.0.2.12:9"})
	for _, path := range []string{"/events/", "/"} {
		text := strings.Join(strings.Fields(visibleText(f.get(path).Body.String())), " ")
		for _, want := range []string{
			"Worker w1.example.com", "w1.example.com:7078 is gone", "on w1.example.com: EXITED",
			"drain w1.example.com (192.0.2.1)",
		} {
			assert.Contains(t, text, want, path)
		}
	}
	body := strings.Join(strings.Fields(f.get("/v1/events").Body.String()), "")
	assert.Contains(t, body, `"host_names":{"192.0.2.1":"w1.example.com"}`, "/v1/events")
}
