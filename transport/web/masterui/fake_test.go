package masterui

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/httpserver"
	"raftmaster/transport/web/uiproxy"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type fakeState struct {
	status    adminapi.Status
	cluster   adminapi.Cluster
	executors []adminapi.Executor
	// explain is Details.Explain of the fixture.
	explain func() map[string]adminapi.Wait
}

func (f *fakeState) Status() adminapi.Status   { return f.status }
func (f *fakeState) Check(context.Context)     {}
func (f *fakeState) Brief() adminapi.Status    { return f.status }
func (f *fakeState) Cluster() adminapi.Cluster { return f.cluster }
func (f *fakeState) Recent() (adminapi.Status, adminapi.Cluster) {
	c := f.cluster
	c.SetWaits(f.explain())
	return f.status, c
}

func (f *fakeState) Executors(appID string) []adminapi.Executor {
	var out []adminapi.Executor
	for _, e := range f.executors {
		if appID == "" || e.AppID == appID {
			out = append(out, e)
		}
	}
	return out
}

// fakeUsage returns its last sample as the current one.
type fakeUsage struct{ samples []Sample }

func (f *fakeUsage) Current() Sample {
	if len(f.samples) == 0 {
		return Sample{}
	}
	return f.samples[len(f.samples)-1]
}

func (f *fakeUsage) Samples(time.Duration) ([]Sample, time.Duration) {
	return slices.Clone(f.samples), 10 * time.Second
}

type fakeEvents struct {
	mu   sync.Mutex
	list []adminapi.Event
}

func (f *fakeEvents) add(e adminapi.Event) {
	f.mu.Lock()
	defer f.mu.Unlock()
	e.Seq = uint64(len(f.list) + 1)
	f.list = append(f.list, e)
}

func (f *fakeEvents) All() []adminapi.Event {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.list)
}

// fakeLeadership records its requests.
type fakeLeadership struct {
	transfers []adminapi.TransferRequest
	out       adminapi.TransferResult
	err       error

	peers  []any
	change adminapi.PeerChange
}

func (f *fakeLeadership) AddPeer(_ context.Context, req adminapi.AddPeerRequest) (adminapi.PeerChange, error) {
	f.peers = append(f.peers, req)
	return f.change, f.err
}

func (f *fakeLeadership) RemovePeer(_ context.Context, req adminapi.RemovePeerRequest) (adminapi.PeerChange, error) {
	f.peers = append(f.peers, req)
	return f.change, f.err
}

func (f *fakeLeadership) PromotePeer(_ context.Context, req adminapi.PromotePeerRequest) (adminapi.PeerChange, error) {
	f.peers = append(f.peers, req)
	return f.change, f.err
}

func (f *fakeLeadership) FinalizeUpgrade(context.Context, adminapi.FinalizeRequest) (adminapi.FinalizeResult, error) {
	return adminapi.FinalizeResult{From: 1, To: 2}, f.err
}

func (f *fakeLeadership) TransferLeadership(
	_ context.Context, req adminapi.TransferRequest,
) (adminapi.TransferResult, error) {
	f.transfers = append(f.transfers, req)
	return f.out, f.err
}

// leaderStatus is a healthy leader of three.
func leaderStatus() adminapi.Status {
	return adminapi.Status{
		Version: "1.0", NodeID: "n1", Address: "10.0.0.1:7077", ClusterID: "c1", URL: "spark://10.0.0.1:7077",
		ClusterURL: "spark://10.0.0.1:7077,10.0.0.2:7077,10.0.0.3:7077", WebURL: "http://10.0.0.1:8080",
		State: adminapi.StateAlive, Role: adminapi.RoleLeader, LeaseValid: true, Term: 7, CommitIndex: 42,
		AppliedIndex: 42, LastLogIndex: 42,
		Leader: &adminapi.Leader{NodeID: "n1", Address: "10.0.0.1:7077", WebURL: "http://10.0.0.1:8080"},
		Quorum: adminapi.Quorum{Voters: 3, Needed: 2, Reachable: 3, Tolerance: 1, Peers: []adminapi.Peer{
			{
				NodeID: "n1", Address: "10.0.0.1:7077", WebURL: "http://10.0.0.1:8080", Self: true, Voter: true,
				Member: true,
				Role:   adminapi.RoleLeader, Reachable: true,
			},
			{
				NodeID: "n2", Address: "10.0.0.2:7077", WebURL: "http://10.0.0.2:8080", Voter: true,
				Member: true,
				Role:   adminapi.RoleFollower, Reachable: true, LastContactMillis: 12,
			},
			{
				NodeID: "n3", Address: "10.0.0.3:7077", WebURL: "http://10.0.0.3:8080", Voter: true,
				Role: adminapi.RoleFollower, Reachable: true, LastContactMillis: 15, Lag: 3,
			},
		}},
		Counts: adminapi.Counts{WorkersByState: map[string]int{"ALIVE": 1}, AppsByState: map[string]int{"RUNNING": 1}},
	}
}

// standbyStatus is a healthy follower of the same cluster.
func standbyStatus() adminapi.Status {
	st := leaderStatus()
	st.NodeID, st.Address, st.URL, st.WebURL = "n2", "10.0.0.2:7077", "spark://10.0.0.2:7077", "http://10.0.0.2:8080"
	st.State, st.Role, st.LeaseValid = adminapi.StateStandby, adminapi.RoleFollower, false
	st.Quorum.Peers[0].Self, st.Quorum.Peers[1].Self = false, true
	return st
}

type fixture struct {
	state  *fakeState
	events *fakeEvents
	lead   *fakeLeadership
	opts   Options
}

func newFixture(st adminapi.Status) *fixture {
	f := &fixture{state: &fakeState{status: st}, events: &fakeEvents{}, lead: &fakeLeadership{}}
	f.opts = Options{State: f.state, Events: f.events, Leadership: f.lead, Details: &fakeDetails{}, Usage: &fakeUsage{},
		ContentSecurityPolicy: true,
		OwnLog:                func(offset, length int64) adminapi.Log { return partOf(ownLogText, offset, length) },
		Peers: &uiproxy.Client{
			OnLoopback: true, Masters: func() []string { return nil },
			AddPageTokens: func(h http.Header, _ string) error {
				h.Set("X-Page-Token", "yes")
				return nil
			},
		},
		Log: hclog.NewNullLogger(), Now: func() time.Time {
			return time.UnixMilli(1796040514228).UTC()
		}}
	f.state.explain = func() map[string]adminapi.Wait { return f.opts.Details.Explain() }
	return f
}

// do sends one request to a new handler.
func (f *fixture) do(req *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	httpserver.LimitBodies(NewHandler(f.opts)).ServeHTTP(w, req)
	return w
}

func (f *fixture) get(path string) *httptest.ResponseRecorder {
	return f.do(httptest.NewRequest(http.MethodGet, path, nil))
}

// lineBreak matches the places where a template wraps a line.
var lineBreak = regexp.MustCompile(`\n +`)

func mustContain(t *testing.T, body string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if !strings.Contains(lineBreak.ReplaceAllString(body, " "), want) {
			assert.Contains(t, body, want)
		}
	}
}

func drain(t *testing.T, r io.Reader) string {
	t.Helper()
	b, err := io.ReadAll(r)
	require.NoError(t, err)
	return string(b)
}
