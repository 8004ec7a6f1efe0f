package drill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftmaster/transport/adminapi"
)

// fakeCluster simulates three masters, of which a:1 leads at first. It implements Client and TestApp.
type fakeCluster struct {
	mu         sync.Mutex
	leader     string
	term       uint64
	st         adminapi.DrillState
	log        []adminapi.DrillEntry
	workers    []adminapi.Worker
	locks      map[string]string // drill ID by master address
	faults     map[string]*adminapi.DrillFault
	boots      map[string]int
	supervisor string // reported by every master
	down       map[string]bool
	noDrill    map[string]bool
	noPause    map[string]string // the reason by master address
	testApps   int
	// editStatus modifies each status response. onFault is called when a fault or a leadership transfer begins.
	editStatus func(address string, st *adminapi.Status)
	onFault    func(kind, address string)
}

var fakeMasters = []string{"a:1", "b:1", "c:1"}

func newFake() *fakeCluster {
	f := &fakeCluster{leader: "a:1", term: 3, st: sampleState(), locks: map[string]string{},
		faults: map[string]*adminapi.DrillFault{},
		boots:  map[string]int{}, down: map[string]bool{}, noDrill: map[string]bool{}}
	for _, w := range f.st.Workers {
		f.workers = append(f.workers, adminapi.Worker{
			ID: w.ID, State: w.State, Draining: w.Draining, LastHeartbeatMillis: time.Now().UnixMilli(),
		})
	}
	return f
}

func (f *fakeCluster) config(kind string) Config {
	return Config{
		Client: f, Endpoints: []string{"http://b:1"}, Kind: kind, Limit: 5 * time.Second,
		Duration: time.Second, TestApp: f,
	}
}

var errDown = errors.New("connection refused")

func (f *fakeCluster) Get(ctx context.Context, endpoint, path string, response any) error {
	return f.call(ctx, endpoint, path, nil, response)
}

func (f *fakeCluster) Post(ctx context.Context, endpoint, path string, request, response any) error {
	return f.call(ctx, endpoint, path, request, response)
}

// call passes the response through JSON, as the real client does.
func (f *fakeCluster) call(ctx context.Context, endpoint, path string, request, response any) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	at := strings.TrimPrefix(endpoint, "http://")
	if f.down[at] {
		return errDown
	}
	v, err := f.respond(at, path, request)
	if err != nil {
		return err
	}
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, response)
}

func (f *fakeCluster) respond(at, path string, request any) (any, error) {
	path, _, _ = strings.Cut(path, "?")
	if strings.HasPrefix(path, "/v1/drill") && f.noDrill[at] {
		return nil, adminapi.Errorf(adminapi.CodeUnknownRoute, "unknown route")
	}
	switch path {
	case "/v1/status", adminapi.CheckedStatusPath:
		return f.status(at), nil
	case "/v1/leader":
		return adminapi.LeaderOf(f.status(at)), nil
	case "/v1/workers":
		return adminapi.WorkersResponse{Workers: f.workers}, nil
	case "/v1/drill":
		return f.drill(at), nil
	case "/v1/drill/state":
		return f.st, nil
	case "/v1/drill/log":
		return adminapi.DrillLog{From: 0, To: f.st.StateIndex, Entries: f.log}, nil
	case "/v1/transfer-leadership":
		f.move("b:1")
		f.begin("transfer", at)
		return adminapi.TransferResult{To: adminapi.Leader{Address: "b:1"}}, nil
	case "/v1/drill/lock":
		drill := request.(adminapi.DrillLockRequest).Drill
		if held := f.locks[at]; held != "" && held != drill {
			return nil, adminapi.Errorf(adminapi.CodeRefused, "another drill is in progress")
		}
		f.locks[at] = drill
		return f.drill(at), nil
	case "/v1/drill/release":
		delete(f.locks, at)
		delete(f.faults, at)
		return f.drill(at), nil
	}
	return f.fault(at, strings.TrimPrefix(path, "/v1/drill/"), request)
}

func (f *fakeCluster) fault(at, kind string, request any) (any, error) {
	req, ok := request.(adminapi.DrillFaultRequest)
	if !ok || f.locks[at] != req.Drill {
		return nil, fmt.Errorf("unexpected call %s", kind)
	}
	if kind == adminapi.DrillEnd {
		delete(f.faults, at)
		return f.drill(at), nil
	}
	st := f.drill(at)
	st.Fault = &adminapi.DrillFault{Kind: kind, Detail: "fake " + kind}
	switch kind {
	case adminapi.DrillExit, adminapi.DrillRestart:
		f.boots[at]++
		delete(f.locks, at)
	default:
		f.faults[at] = st.Fault
		time.AfterFunc(time.Duration(req.DurationMillis)*time.Millisecond, func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			delete(f.faults, at)
		})
	}
	if at == f.leader && kind != adminapi.DrillSlowDisk && kind != adminapi.DrillRestart {
		f.move(map[string]string{"a:1": "b:1", "b:1": "c:1", "c:1": "a:1"}[at])
	}
	f.begin(kind, at)
	return st, nil
}

func (f *fakeCluster) begin(kind, at string) {
	if f.onFault != nil {
		f.onFault(kind, at)
	}
}

func (f *fakeCluster) move(to string) { f.leader, f.term = to, f.term+1 }

func (f *fakeCluster) drill(at string) adminapi.DrillStatus {
	st := adminapi.DrillStatus{
		Node: at, NodeID: at[:1], BootID: fmt.Sprint(at, f.boots[at]), Fault: f.faults[at], Supervisor: f.supervisor,
		StartCommand: "start " + at, CannotPause: f.noPause[at],
	}
	if c := f.locks[at]; c != "" {
		st.Lock = &adminapi.DrillLock{Drill: c, By: "ops"}
	}
	return st
}

func (f *fakeCluster) status(at string) adminapi.Status {
	st := adminapi.Status{NodeID: at[:1], Address: at, BootID: fmt.Sprint(at, f.boots[at]), ClusterID: "x",
		State: adminapi.StateStandby, Role: adminapi.RoleFollower, Term: f.term,
		StateIndex: f.st.StateIndex, StateDigest: f.st.StateDigest, NowMillis: time.Now().UnixMilli()}
	if f.leader != "" {
		st.Leader = &adminapi.Leader{NodeID: f.leader[:1], Address: f.leader}
	}
	if at == f.leader {
		st.State, st.Role, st.LeaseValid = adminapi.StateAlive, adminapi.RoleLeader, true
	}
	q := &st.Quorum
	for _, p := range fakeMasters {
		q.Peers = append(q.Peers, adminapi.Peer{
			NodeID: p[:1], Address: p, WebURL: "http://" + p, Self: p == at, Member: true, Voter: true,
			Reachable: !f.down[p],
		})
		if !f.down[p] {
			q.Reachable++
		}
	}
	q.Voters, q.Needed, q.Tolerance = 3, 2, q.Reachable-2
	if f.editStatus != nil {
		f.editStatus(at, &st)
	}
	return st
}

// CheckCredentials implements TestApp.
func (*fakeCluster) CheckCredentials(context.Context, string) error { return nil }

// Register implements TestApp.
func (f *fakeCluster) Register(ctx context.Context, _ []string, _ string) (Registration, error) {
	for ctx.Err() == nil {
		f.mu.Lock()
		leader := f.leader
		f.mu.Unlock()
		if leader != "" {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.testApps++
			return Registration{AppID: fmt.Sprint("test", f.testApps), Master: leader, At: time.Now()}, nil
		}
		time.Sleep(time.Millisecond)
	}
	return Registration{}, ctx.Err()
}

// checkIdle fails the test if a lock or a fault remains.
func (f *fakeCluster) checkIdle(t *testing.T) {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	assert.Empty(t, f.locks, "remaining locks")
	assert.Empty(t, f.faults, "remaining faults")
}
