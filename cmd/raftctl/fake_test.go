package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/masterui"
	"raftmaster/transport/web/uiproxy"
	"raftmaster/transport/web/webauth"
)

// fakeMaster implements the backend interfaces of masterui with canned data.
type fakeMaster struct {
	server *httptest.Server
	url    string

	mu         sync.Mutex
	status     adminapi.Status
	cluster    adminapi.Cluster
	executors  []adminapi.Executor
	events     []adminapi.Event
	why        map[string]adminapi.WhyWaiting
	exclusions []adminapi.Exclusion
	sharing    adminapi.Sharing
	reclaims   []adminapi.Reclaim
	level      adminapi.LogLevel
	lock       *adminapi.DrillLock
	fault      *adminapi.DrillFault
	// changes records the requests that were not dry runs, formatted with %+v.
	changes []string
	// onChange, if set, runs for every request to change something and may fail it.
	onChange func(dryRun bool) error
}

// fakeCluster is a healthy cluster of the masters a:7077, b:7077 and c:7077. The first is the leader.
type fakeCluster []*fakeMaster

type fakeOption func(*fakeMaster, *masterui.Options)

func newFakeCluster(t *testing.T, options ...fakeOption) (fakeCluster, shell) {
	t.Helper()
	c := fakeCluster{{}, {}, {}}
	var peers []adminapi.Peer
	for i, m := range c {
		o := masterui.Options{
			State: m, Details: m, Events: m, Leadership: m, Operations: m, LogLevels: m, Log: hclog.NewNullLogger(),
		}
		for _, option := range options {
			option(m, &o)
		}
		// With a host of its own, no parallel test can take over the address of a stopped master.
		ln, err := net.Listen("tcp", harness.NewHost(t)+":0")
		require.NoError(t, err)
		m.server = &httptest.Server{Listener: ln, Config: &http.Server{Handler: masterui.NewHandler(o)}}
		m.server.Start()
		t.Cleanup(m.server.Close)
		m.url = m.server.URL
		host := string(rune('a' + i))
		peers = append(peers, adminapi.Peer{
			NodeID: strings.Repeat(host, 16), Address: host + ":7077", WebURL: m.url, Member: true, Voter: true,
			Role: adminapi.RoleFollower, Reachable: true,
		})
	}
	for i, m := range c {
		self := peers[i]
		m.level = adminapi.LogLevel{Node: self.Address, Level: "info", Configured: "info"}
		m.status = adminapi.Status{
			Version: "1.0", NodeID: self.NodeID, Address: self.Address, WebURL: m.url, BootID: "boot-" + self.Address,
			ClusterID: "c1", ClusterURL: "spark://a:7077,b:7077,c:7077", Term: 6, CommitIndex: 42, AppliedIndex: 42,
			StateIndex: 40, StateDigest: "d1", NowMillis: time.Now().UnixMilli(),
			Quorum: adminapi.Quorum{
				Voters: 3, Needed: 2, Reachable: 3, Writable: 3, Tolerance: 1, Peers: slices.Clone(peers),
			},
		}
		m.status.Quorum.Peers[i].Self = true
	}
	c.elect(0)
	return c, at(t, c.urls()...)
}

func (c fakeCluster) urls() (urls []string) {
	for _, m := range c {
		urls = append(urls, m.url)
	}
	return urls
}

// edit changes the status of every master.
func (c fakeCluster) edit(f func(*adminapi.Status)) {
	for _, m := range c {
		m.mu.Lock()
		f(&m.status)
		m.mu.Unlock()
	}
}

// elect makes master i the leader of the next term.
func (c fakeCluster) elect(i int) {
	c.edit(func(st *adminapi.Status) {
		p := st.Quorum.Peers[i]
		st.Term, st.Leader = st.Term+1, &adminapi.Leader{NodeID: p.NodeID, Address: p.Address, WebURL: p.WebURL}
		st.State, st.Role, st.LeaseValid = adminapi.StateStandby, adminapi.RoleFollower, false
		if p.Self {
			st.State, st.Role, st.LeaseValid = adminapi.StateAlive, adminapi.RoleLeader, true
		}
	})
}

// loseQuorum isolates the masters from each other.
func (c fakeCluster) loseQuorum() {
	c.edit(func(st *adminapi.Status) {
		st.State, st.Role, st.LeaseValid, st.Leader = adminapi.StateStandby, adminapi.RoleCandidate, false, nil
		st.Quorum.Reachable, st.Quorum.Tolerance = 1, -1
	})
}

// alias serves the master under a second URL.
func (m *fakeMaster) alias(t *testing.T) string {
	return serve(t, nil, m.server.Config.Handler.ServeHTTP)
}

// expectChanges checks and resets the record of changes.
func (m *fakeMaster) expectChanges(t *testing.T, want ...string) {
	t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	assert.Equal(t, want, m.changes, "changes")
	m.changes = nil
}

func (m *fakeMaster) change(req any, dryRun bool) error {
	if m.onChange != nil {
		if err := m.onChange(dryRun); err != nil {
			return err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !dryRun {
		m.changes = append(m.changes, fmt.Sprintf("%+v", req))
	}
	return nil
}

func (m *fakeMaster) Status() adminapi.Status {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.status
}

func (m *fakeMaster) Check(context.Context)                 {}
func (m *fakeMaster) Brief() adminapi.Status                { return m.Status() }
func (m *fakeMaster) Executors(string) []adminapi.Executor  { return m.executors }
func (m *fakeMaster) Exclusions() []adminapi.Exclusion      { return m.exclusions }
func (m *fakeMaster) App(string) (adminapi.AppDetail, bool) { return adminapi.AppDetail{}, false }
func (m *fakeMaster) PeerUI(string) (uiproxy.Peer, bool)    { return uiproxy.Peer{}, false }

func (m *fakeMaster) Worker(string) (adminapi.WorkerDetail, bool) {
	return adminapi.WorkerDetail{}, false
}

func (m *fakeMaster) HostAddresses(string) []string { return nil }

func (m *fakeMaster) HostName(address string) string {
	return map[string]string{"192.0.2.77": "w77.example.com"}[address]
}

// Resolve takes every name for an ID of the first kind.
func (m *fakeMaster) Resolve(name string, kinds ...string) (adminapi.Ref, error) {
	return adminapi.Ref{Kind: kinds[0], ID: name}, nil
}
func (m *fakeMaster) LogLevel() adminapi.LogLevel { return m.level }

func (m *fakeMaster) Cluster() adminapi.Cluster {
	return adminapi.Cluster{
		Workers: m.cluster.Workers, Apps: slices.Clone(m.cluster.Apps), Drivers: slices.Clone(m.cluster.Drivers),
		DrainedHosts: m.cluster.DrainedHosts,
	}
}

func (m *fakeMaster) Driver(id string) (adminapi.Driver, bool) {
	for _, d := range m.cluster.Drivers {
		if d.ID == id {
			return d, true
		}
	}
	return adminapi.Driver{}, false
}

func (m *fakeMaster) WhyWaiting(id string) (adminapi.WhyWaiting, bool) {
	w, ok := m.why[id]
	return w, ok
}

func (m *fakeMaster) Suspects(string) adminapi.Suspects { return adminapi.Suspects{} }

func (m *fakeMaster) Fit(cores, memoryMB int) adminapi.Fit {
	return adminapi.Fit{Executors: min(8/cores, 8192/memoryMB), Workers: 1, Text: "Some would start."}
}

func (m *fakeMaster) Explain() map[string]adminapi.Wait {
	texts := map[string]adminapi.Wait{}
	for id, w := range m.why {
		texts[id] = adminapi.Wait{WhyWaiting: w.Text, QueuePosition: w.QueuePosition, Attention: w.Attention}
	}
	return texts
}

func (m *fakeMaster) All() []adminapi.Event { return m.events }

func (m *fakeMaster) Recent() (adminapi.Status, adminapi.Cluster) { return m.Status(), m.Cluster() }

func (m *fakeMaster) SetLogLevel(_ context.Context, r adminapi.LogLevelRequest) (adminapi.LogLevel, error) {
	v := m.level
	v.Before, v.Level, v.DryRun = v.Level, r.Level, r.DryRun
	if r.ForMillis > 0 {
		v.RevertsTo, v.UntilMillis = v.Before, time.Now().UnixMilli()+r.ForMillis
	}
	if !r.DryRun {
		m.level = v
	}
	return v, m.change(r, r.DryRun)
}

func (m *fakeMaster) TransferLeadership(
	_ context.Context, r adminapi.TransferRequest,
) (adminapi.TransferResult, error) {
	return adminapi.TransferResult{
		From: adminapi.Leader{Address: "a:7077"}, To: adminapi.Leader{Address: "b:7077"}, Term: 8, DurationMillis: 12,
		DryRun: r.DryRun,
	}, m.change(r, r.DryRun)
}

func (m *fakeMaster) FinalizeUpgrade(_ context.Context, r adminapi.FinalizeRequest) (adminapi.FinalizeResult, error) {
	return adminapi.FinalizeResult{From: 1, To: 2, DryRun: r.DryRun}, m.change(r, r.DryRun)
}

func peerChange(id, address string, votersAfter int, dryRun bool) adminapi.PeerChange {
	return adminapi.PeerChange{
		NodeID: id, Address: address, Voter: true, Reachable: true, DryRun: dryRun,
		Before: adminapi.NewVotes(3, 3), After: adminapi.NewVotes(votersAfter, votersAfter),
	}
}

func (m *fakeMaster) AddPeer(_ context.Context, r adminapi.AddPeerRequest) (adminapi.PeerChange, error) {
	return peerChange(r.NodeID, r.Address, 4, r.DryRun), m.change(r, r.DryRun)
}

func (m *fakeMaster) RemovePeer(_ context.Context, r adminapi.RemovePeerRequest) (adminapi.PeerChange, error) {
	return peerChange("n3", "c:7077", 2, r.DryRun), m.change(r, r.DryRun)
}

func (m *fakeMaster) PromotePeer(_ context.Context, r adminapi.PromotePeerRequest) (adminapi.PeerChange, error) {
	return peerChange("n4", "d:7077", 4, r.DryRun), m.change(r, r.DryRun)
}

func (m *fakeMaster) Kill(_ context.Context, r adminapi.KillRequest) (adminapi.KillResult, error) {
	return adminapi.KillResult{
		Kind: r.Kind, ID: r.ID, Name: "Pi", State: "RUNNING", Executors: 1, Cores: 4, Message: "killed " + r.ID,
		Already: r.ID == "finished", DryRun: r.DryRun,
	}, m.change(r, r.DryRun)
}

func (m *fakeMaster) Drain(_ context.Context, r adminapi.DrainRequest) (adminapi.WorkerChange, error) {
	w := adminapi.Worker{ID: r.Worker, State: "ALIVE", Executors: 1, Drivers: 2}
	if r.Worker == "decommissioned" {
		w.State = "DECOMMISSIONED"
	}
	change := adminapi.WorkerChange{Host: "h", Workers: []adminapi.Worker{w}, Changed: 1, DryRun: r.DryRun}
	if r.Worker == "hostile" {
		change.Host = "h$(id)"
	}
	return change, m.change(r, r.DryRun)
}

func (m *fakeMaster) Decommission(_ context.Context, r adminapi.DecommissionRequest) (adminapi.WorkerChange, error) {
	workers := []adminapi.Worker{{ID: "w1", State: "ALIVE", Executors: 1}, {ID: "w2", State: "DECOMMISSIONED"}}
	if !r.DryRun {
		workers[0].State, workers[0].Executors = "DECOMMISSIONED", 0
	}
	return adminapi.WorkerChange{Workers: workers, Changed: 1, DryRun: r.DryRun}, m.change(r, r.DryRun)
}

func (m *fakeMaster) Sharing() adminapi.Sharing { return m.sharing }

func (m *fakeMaster) PreviewSharing(r adminapi.SharingRequest) (c adminapi.SharingChange, err error) {
	c = adminapi.SharingChange{SharingSetting: m.sharing.SharingSetting, DryRun: true}
	c.On = r.On
	if r.On {
		c.Reclaims = m.reclaims
	}
	if r.Overcommit != 0 {
		c.Overcommit = r.Overcommit
	}
	if r.Grace != "" {
		c.GraceMillis, err = adminapi.ParseGrace(r.Grace)
	}
	c.Changed = c.SharingSetting != m.sharing.SharingSetting
	return c, err
}

func (m *fakeMaster) SetSharing(_ context.Context, r adminapi.SharingRequest) (adminapi.SharingChange, error) {
	c, err := m.PreviewSharing(r)
	if err != nil {
		return c, err
	}
	c.DryRun = r.DryRun
	return c, m.change(r, r.DryRun)
}

func (m *fakeMaster) ClearCompleted(_ context.Context, r adminapi.ClearRequest) (adminapi.ClearResult, error) {
	return adminapi.ClearResult{Apps: 1, Drivers: 2, DryRun: r.DryRun}, m.change(r, r.DryRun)
}

func (m *fakeMaster) ClearExclusions(
	_ context.Context, r adminapi.ClearExclusionsRequest,
) (adminapi.ClearExclusionsResult, error) {
	pairs := []adminapi.Exclusion{{Kind: adminapi.KindApp, AppID: "app-1", AppName: "Pi"},
		{Kind: adminapi.KindDriver, DriverWireVersion: "E"}}
	return adminapi.ClearExclusionsResult{WorkerID: r.Worker, Pairs: pairs, DryRun: r.DryRun}, m.change(r, r.DryRun)
}

const operateToken, readToken = "operate-secret", "read-secret"

// fakeTokens accepts operateToken and readToken.
type fakeTokens struct{ forReads bool }

func (fakeTokens) Find(given string) (webauth.Token, bool) {
	return webauth.Token{Name: "ops", Operate: given == operateToken}, given == operateToken || given == readToken
}

func (fakeTokens) Named(string) (webauth.Token, bool) { return webauth.Token{}, false }

func (f fakeTokens) ReadsNeedToken() bool { return f.forReads }

func withTokens(forReads bool) fakeOption {
	return func(_ *fakeMaster, o *masterui.Options) { o.Tokens = fakeTokens{forReads} }
}

// serve starts an HTTP server, or an HTTPS server if config is not nil, and returns its URL.
func serve(t *testing.T, config *tls.Config, handler http.HandlerFunc) string {
	s := httptest.NewUnstartedServer(handler)
	s.Config.ErrorLog = hclog.NewNullLogger().StandardLogger(nil)
	if s.TLS = config; config == nil {
		s.Start()
	} else {
		s.StartTLS()
	}
	t.Cleanup(s.Close)
	return s.URL
}

// serveText starts a server that always sends the same response.
func serveText(t *testing.T, status int, body string) string {
	return serve(t, nil, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	})
}

// serveNothing starts a server that never responds.
func serveNothing(t *testing.T) string {
	return serve(t, nil, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
}
