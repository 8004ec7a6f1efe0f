package master_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

// sharedEvents returns the events that a master does not mark as its own.
func (m *member) sharedEvents() []adminapi.Event {
	return slices.DeleteFunc(m.Server().Events(), func(e adminapi.Event) bool { return e.Node != "" })
}

// awaitEvents waits until all masters have the same events, with each of want, "kind subject message actor", once.
func (c *cluster) awaitEvents(want ...string) {
	c.t.Helper()
	eventually.NoError(c.t, "the same events on every master", func() error {
		events, counts := c.masters[0].sharedEvents(), map[string]int{}
		for _, m := range c.masters {
			if own := m.sharedEvents(); !slices.Equal(own, events) {
				return fmt.Errorf("%s has %+v, and the first master %+v", m, own, events)
			}
		}
		for _, e := range events {
			counts[strings.Join(strings.Fields(fmt.Sprintln(e.Kind, e.Subject, e.Message, e.Actor)), " ")]++
		}
		for _, text := range want {
			if counts[text] != 1 {
				return fmt.Errorf("want %q once in %v", text, counts)
			}
		}
		return nil
	})
}

func TestEventsOutliveRestarts(t *testing.T) {
	t.Parallel()
	const token = "oncall-token-0123456789"
	tokens := filepath.Join(t.TempDir(), "tokens")
	require.NoError(t, os.WriteFile(tokens, []byte("oncall operate "+token+"\n"), 0o600))
	c := start(t, 3, func(cfg *config.Config) {
		cfg.AdminTokenFile = tokens
		cfg.WebReads = config.ReadsOpen
	})
	operate := func(path, body string) {
		t.Helper()
		code, text := send(t, web, http.MethodPost, c.leader().WebURL()+path, token, body)
		require.Equal(t, http.StatusOK, code, "%s: %s", path, text)
	}
	w, a := c.readyWorker(sparkmsg.WireE, 2), c.readyApp(sparkmsg.WireE, 2)
	next := c.standbys()[0]
	operate("/v1/kill", `{"kind": "app", "id": "`+a.ID()+`"}`)
	operate("/v1/transfer-leadership", `{"to": "`+next.String()+`"}`)
	want := []string{
		"worker " + w.ID() + " registered", "app " + a.ID() + " registered", "app " + a.ID() + " killed",
		"operator " + a.ID() + " kill oncall", "operator " + next.String() + " transfer-leadership oncall",
	}
	c.awaitEvents(append(want, "leader "+next.String()+" elected", "takeover "+next.String()+" took over")...)

	for i, m := range c.masters {
		if i > 0 { // these start from a snapshot and their file; the first replays its whole log
			require.NoError(t, m.Server().Node().TakeSnapshot(t.Context()))
		}
		m.Kill()
		m.Start()
		c.AwaitFormed()
	}
	c.awaitEvents(want...)

	// Without its file, a master still has the actions, as a replacement has after it received a snapshot.
	m := c.masters[2]
	file := filepath.Join(m.Server().Node().Status().DataDir, "events.log")
	m.Kill()
	require.NoError(t, os.Remove(file))
	m.Start()
	var got adminapi.EventsResponse
	m.getJSON(t, "/v1/events?actor=oncall&subject="+a.ID(), &got)
	require.Len(t, got.Events, 1, "events from the snapshot")
	assert.Equal(t, "kill", got.Events[0].Message)
}

func TestRESTKillOnAStandbyIsRecorded(t *testing.T) {
	t.Parallel()
	c := start(t, 3, harness.WithREST, func(cfg *config.Config) { cfg.Forward = true })
	id := c.leader().rest(t, http.MethodPost, "create", restBody("4.1.0", "spark://"+c.leader().String())).SubmissionID
	c.standbys()[0].rest(t, http.MethodPost, "kill/"+id, "")
	assert.Empty(t, c.leader().Server().State().Actions(),
		"an anonymous request is retained among the operators' actions")
	var got adminapi.EventsResponse
	eventually.True(t, "the client's event", func() bool {
		c.leader().getJSON(t, "/v1/events?kind=client", &got)
		return len(got.Events) == 1 && strings.HasPrefix(got.Events[0].Actor, "127.")
	})
	c.awaitEvents("driver "+id+" killed", "client "+id+" kill "+got.Events[0].Actor)
}

func TestRemovalOfTheLeaderIsRecordedAndShown(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	c.skipChecks = true
	var old *member
	eventually.NoError(t, "the removal", func() error {
		old = c.leader()
		code, text, _ := old.post("/v1/peers/remove", "application/json", `{"force": true, "peer": "`+old.String()+`"}`)
		if code != http.StatusOK {
			return errors.New(text)
		}
		return nil
	})
	eventually.True(t, "the action on the new leader, and the role of the old one", func() bool {
		var st adminapi.Status
		old.getJSON(t, "/v1/status", &st)
		l := c.findLeader()
		return st.Role == adminapi.RoleRemoved && l != nil && slices.ContainsFunc(l.sharedEvents(),
			func(e adminapi.Event) bool { return e.Actor == "local" && e.Subject == old.String() })
	})
	_, page := old.get("/masters/")
	assert.Contains(t, page, ">removed</span>", "the page of the removed master")
}

func TestStandbyKnowsDetailsOfEveryMaster(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	eventually.True(t, "the free space of every master", func() bool {
		var st adminapi.Status
		c.standbys()[0].getJSON(t, "/v1/status", &st)
		return !slices.ContainsFunc(st.Quorum.Peers, func(p adminapi.Peer) bool { return p.DiskFreeBytes <= 0 })
	})
}
