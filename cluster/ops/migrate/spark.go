package migrate

import (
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

// gone reports whether the response proves that no master of Spark runs at the address.
func (m sparkMaster) gone() bool { return isGone(m.err) || errors.Is(m.err, errNotSpark) }

// hasCluster reports whether the master has workers or is recovering them, and so may know more than a state file.
func (m sparkMaster) hasCluster() bool {
	return m.err == nil && m.state.Status != sparkmsg.MasterStandby && (!m.alive() || len(m.state.Workers) > 0)
}

// masterState asks Spark's master for its state. The request has one form per Scala version, and the other one fails.
func (c *connections) masterState(ctx context.Context, addr sparkmsg.Address) (m sparkMaster) {
	m.Address = addr
	for _, version := range []sparkmsg.WireVersion{sparkmsg.WireE, sparkmsg.WireB} {
		m.Versions = sparkmsg.SetOf(version)
		m.state, m.err = ask[*sparkmsg.MasterStateResponse](ctx, c, m.Peer, masterEndpoint,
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
func (c *connections) survey(ctx context.Context, addrs []sparkmsg.Address) []sparkMaster {
	masters := wait.Map(addrs, func(addr sparkmsg.Address) sparkMaster { return c.masterState(ctx, addr) })
	return append(slices.DeleteFunc(slices.Clone(masters), sparkMaster.alive),
		slices.DeleteFunc(masters, func(m sparkMaster) bool { return !m.alive() })...)
}

// stopMaster makes Spark's master exit, which it does on losing the leadership, whether or not it had it. It passes the
// master's last state to final, unless that response was lost with the process.
func (c *connections) stopMaster(ctx context.Context, m Peer, final func(*sparkmsg.MasterStateResponse) error) error {
	conn := c.rpc.Connection(m.Address)
	last, err := ask[*sparkmsg.MasterStateResponse](ctx, c, m, masterEndpoint,
		&sparkmsg.RequestMasterState{}, &sparkmsg.RevokedLeadership{})
	if err == nil && final != nil {
		if err := final(last); err != nil {
			return err
		}
	}
	if current := c.rpc.Connection(m.Address); current != nil {
		conn = current
	}
	if conn != nil && !wait.Until(ctx, exitTimeout, pollInterval/10, conn.IsClosed) {
		return fmt.Errorf("stop Spark's master at %s: it is still running; stop it yourself", m.Address)
	}
	return nil
}

// driverWorkers returns the IDs of the workers that run drivers, by driver ID.
func (c *connections) driverWorkers(ctx context.Context, m sparkMaster) (map[string]string, error) {
	workers := map[string]string{}
	for _, d := range m.state.ActiveDrivers {
		status, err := ask[*sparkmsg.DriverStatusResponse](ctx, c, m.Peer, masterEndpoint,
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
	p := sparkPages{workerStates: map[string]string{}, targets: map[string]*int{}}
	if base == "" {
		base, p.err = findMasterUI(ctx, client, state.Workers)
		if p.err != nil {
			return p
		}
	}
	var page struct{ Workers []struct{ ID, State string } }
	p.err = readJSONPage(ctx, client, base, &page)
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
			target, err := readTarget(ctx, client, base, app.ID)
			if err != nil {
				return err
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

// findMasterUI returns the URL of the master's web UI from the page of one of the first workers.
func findMasterUI(ctx context.Context, client *http.Client, workers []sparkmsg.WorkerInfo) (string, error) {
	const maxTries = 3
	var err error
	for _, w := range workers[:min(len(workers), maxTries)] {
		var page struct{ MasterWebUIURL string }
		err = readJSONPage(ctx, client, w.WebUIAddress, &page)
		if page.MasterWebUIURL != "" {
			return page.MasterWebUIURL, nil
		}
	}
	if err != nil {
		return "", err
	}
	return "", errors.New("no worker shows its address")
}

func readJSONPage(ctx context.Context, client *http.Client, base string, page any) error {
	body, err := adminapi.ReadPage(ctx, client.Do, base, "/json/", maxPageBytes)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, page)
}

// readTarget returns the executor target that the page of an application shows.
func readTarget(ctx context.Context, client *http.Client, base, appID string) (int, error) {
	body, err := adminapi.ReadPage(ctx, client.Do, base, "/app/?appId="+url.QueryEscape(appID), maxPageBytes)
	if err != nil {
		return 0, err
	}
	match := executorLimit.FindSubmatch(body)
	if match == nil {
		return 0, fmt.Errorf("the page of %s shows no executor limit", appID)
	}
	if string(match[1]) == "Unlimited" {
		return fsm.UnlimitedExecutors, nil
	}
	return strconv.Atoi(string(match[1]))
}
