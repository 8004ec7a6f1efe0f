package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
	"raftmaster/transport/wait"
)

const (
	// exitTimeout is how long Spark's master may take to exit.
	exitTimeout = 30 * time.Second
	// maxRequests bounds the concurrent requests to Spark's master.
	maxRequests  = 8
	maxPageBytes = 64 << 20
)

var errNotSpark = errors.New("the process there is not Spark's master")

// sparkMaster is the response of one address to RequestMasterState. Either state or err is nil.
type sparkMaster struct {
	Peer
	state *sparkmsg.MasterStateResponse
	err   error
}

func (m sparkMaster) alive() bool { return m.err == nil && m.state.Status == sparkmsg.MasterAlive }

// hasCluster reports whether the master has workers or is recovering them, and so may know more than a state file.
func (m sparkMaster) hasCluster() bool {
	return m.err == nil && m.state.Status != sparkmsg.MasterStandby && (!m.alive() || len(m.state.Workers) > 0)
}

// masterState asks Spark's master for its state. The request has one form per Scala version, and the other one fails.
func (s *session) masterState(ctx context.Context, addr sparkmsg.Address) (m sparkMaster) {
	m.Address = addr
	for _, version := range []sparkmsg.WireVersion{sparkmsg.WireE, sparkmsg.WireB} {
		m.Versions = sparkmsg.SetOf(version)
		m.state, m.err = ask[*sparkmsg.MasterStateResponse](ctx, s, m.Peer, masterEndpoint,
			&sparkmsg.RequestMasterState{})
		if m.err == nil {
			m.Versions = m.state.WireVersions
		}
		if !errors.As(m.err, new(*sparkrpc.RemoteError)) {
			return m
		}
	}
	m.err = errNotSpark
	return m
}

// survey calls masterState for all addresses at once. ALIVE masters come last in the result.
func (s *session) survey(ctx context.Context, addrs []sparkmsg.Address) []sparkMaster {
	masters := wait.Map(addrs, func(addr sparkmsg.Address) sparkMaster { return s.masterState(ctx, addr) })
	return append(slices.DeleteFunc(slices.Clone(masters), sparkMaster.alive),
		slices.DeleteFunc(masters, func(m sparkMaster) bool { return !m.alive() })...)
}

// stopMaster makes Spark's master exit, which it does on losing the leadership, whether or not it had it. It passes the
// master's last state to final, unless that response was lost with the process.
func (s *session) stopMaster(ctx context.Context, m Peer, final func(*sparkmsg.MasterStateResponse) error) error {
	conn := s.rpc.Connection(m.Address)
	last, err := ask[*sparkmsg.MasterStateResponse](ctx, s, m, masterEndpoint,
		&sparkmsg.RequestMasterState{}, &sparkmsg.RevokedLeadership{})
	if err == nil && final != nil {
		if err := final(last); err != nil {
			return err
		}
	}
	conn = cmp.Or(s.rpc.Connection(m.Address), conn)
	if conn != nil && !wait.Until(ctx, exitTimeout, pollInterval/10, conn.IsClosed) {
		return fmt.Errorf("stop Spark's master at %s: it is still running; stop it yourself", m.Address)
	}
	return nil
}

// driverWorkers returns the IDs of the workers that run drivers, by driver ID.
func (s *session) driverWorkers(ctx context.Context, m sparkMaster) (map[string]string, error) {
	workers := map[string]string{}
	for _, d := range m.state.ActiveDrivers {
		status, err := ask[*sparkmsg.DriverStatusResponse](ctx, s, m.Peer, masterEndpoint,
			&sparkmsg.RequestDriverStatus{DriverID: d.ID})
		if err != nil {
			return nil, fmt.Errorf("read the status of driver %s: %w", d.ID, err)
		}
		if status.WorkerID != nil {
			workers[d.ID] = *status.WorkerID
		}
	}
	return workers, nil
}

// sparkPages holds the facts that Spark's master reveals only in its web UI.
type sparkPages struct {
	workerStates map[string]string // by worker ID
	targets      map[string]*int   // of the default profile, by application ID
	err          error             // why some are missing
}

// executorLimit matches an application's target on its page (ApplicationPage.scala).
var executorLimit = regexp.MustCompile(`Executor Limit[^<]*</strong>\s*(\d+|Unlimited)`)

// readPages reads the web UI of Spark's master at base. Its response to RequestMasterState lacks that address, so if
// base is empty it is taken from the page of a worker.
func readPages(ctx context.Context, client *http.Client, base string, state *sparkmsg.MasterStateResponse) sparkPages {
	var page struct {
		MasterWebUIURL string
		Workers        []struct{ ID, State string }
	}
	readJSON := func(base string) error {
		body, err := adminapi.ReadPage(ctx, client.Do, base, "/json/", maxPageBytes)
		return cmp.Or(err, json.Unmarshal(body, &page))
	}
	p := sparkPages{workerStates: map[string]string{}, targets: map[string]*int{}}
	for _, w := range state.Workers[:min(len(state.Workers), 3)] {
		if base == "" {
			p.err = readJSON(w.WebUIAddress)
			base = page.MasterWebUIURL
		}
	}
	if base == "" {
		p.err = cmp.Or(p.err, errors.New("no worker shows its address"))
	} else {
		p.err = readJSON(base)
	}
	if p.err != nil {
		return p
	}
	for _, w := range page.Workers {
		p.workerStates[w.ID] = w.State
	}
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(maxRequests)
	for _, app := range state.ActiveApps {
		group.Go(func() error {
			body, err := adminapi.ReadPage(ctx, client.Do, base, "/app/?appId="+url.QueryEscape(app.ID), maxPageBytes)
			match := executorLimit.FindSubmatch(body)
			if match == nil {
				return cmp.Or(err, fmt.Errorf("the page of %s shows no executor limit", app.ID))
			}
			target, err := strconv.Atoi(string(match[1]))
			if err != nil {
				target = fsm.UnlimitedExecutors
			}
			mu.Lock()
			defer mu.Unlock()
			p.targets[app.ID] = &target
			return nil
		})
	}
	p.err = group.Wait()
	return p
}
