package canary

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"raftmaster/cluster/client/submit"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/wait"
)

const (
	// maxConcurrentRequests limits parallel requests to workers and executors.
	maxConcurrentRequests = 16
	maxPageBytes          = 1 << 20
	stderrTailBytes       = 4096
)

// clusterView is the cluster as its leader reports it.
type clusterView struct {
	leaderURL string   // of the web UI
	masters   []string // HOST:PORT of the cluster ports
	isSpark   bool     // the leader is Spark's own master
	workers   []adminapi.Worker
}

// webClient reads the web UIs of masters and workers.
type webClient struct{ *adminapi.Client }

func newWebClient(cfg *Config) webClient {
	client := &adminapi.Client{Timeout: cfg.AskTimeout}
	for _, u := range cfg.WebURLs {
		client.Endpoints = append(client.Endpoints, strings.TrimRight(u, "/"))
	}
	if cfg.Transport != nil {
		client.HTTP = &http.Client{Transport: cfg.Transport}
	}
	return webClient{client}
}

// view reads the cluster from the leader's admin API, or from /json/ if the masters are Spark's.
func (c webClient) view(ctx context.Context) (*clusterView, error) {
	leader, status, err := c.FindLeader(ctx)
	var httpErr *adminapi.Error
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(err, adminapi.ErrNotMaster) || errors.As(err, &httpErr):
		return c.sparkView(ctx)
	case err != nil:
		return nil, err
	}
	var list adminapi.WorkersResponse
	if err := c.Get(ctx, leader, "/v1/workers", &list); err != nil {
		return nil, fmt.Errorf("list workers at %s: %w", leader, err)
	}
	return &clusterView{leaderURL: leader, masters: splitMasters(status.ClusterURL), workers: list.Workers}, nil
}

func (c webClient) sparkView(ctx context.Context) (*clusterView, error) {
	errs := []error{adminapi.ErrNoLeader}
	for _, r := range adminapi.GetAll[adminapi.SparkState](ctx, c.Client, "/json/") {
		if r.Err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", r.Endpoint, r.Err))
			continue
		}
		if r.Value.Status != adminapi.StateAlive {
			errs = append(errs, fmt.Errorf("%s: state is %s", r.Endpoint, r.Value.Status))
			continue
		}
		view := &clusterView{leaderURL: r.Endpoint, masters: splitMasters(r.Value.URL), isSpark: true}
		// Spark's workers run the same release as their master.
		release := submit.PageRelease(c.page(ctx, r.Endpoint, "/"))
		for _, w := range r.Value.Workers {
			view.workers = append(view.workers, adminapi.Worker{
				ID: w.ID, Host: w.Host, Port: w.Port, WebURL: w.WebUIAddress, State: w.State, SparkVersion: release,
				Cores: w.Cores, CoresUsed: w.CoresUsed, MemoryMB: w.Memory, MemoryUsedMB: w.MemoryUsed,
			})
		}
		return view, nil
	}
	return nil, errors.Join(errs...)
}

// splitMasters returns the addresses in spark://a:1,b:2.
func splitMasters(masterURL string) []string {
	return strings.FieldsFunc(strings.TrimPrefix(masterURL, "spark://"), func(r rune) bool { return r == ',' })
}

// page returns the beginning of a page, or nil if it is unavailable. All pages only add optional detail, and a worker's
// web UI is often unreachable from the operator's machine.
func (c webClient) page(ctx context.Context, base, path string) []byte {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	body, err := adminapi.ReadPage(ctx, c.Do, base, path, maxPageBytes)
	if err != nil {
		return nil
	}
	return body
}

// readReleases reads the releases that the leader does not know from the workers' own pages.
func (c webClient) readReleases(ctx context.Context, trials []*trial) {
	var requests errgroup.Group
	requests.SetLimit(maxConcurrentRequests)
	for _, t := range trials {
		if w := t.worker; w.SparkVersion == "" {
			requests.Go(func() error {
				number := submit.PageRelease(c.page(ctx, w.WebURL, "/"))
				w.SparkVersion = sparkmsg.ReleaseName(number, sparkmsg.ParseWireVersions(w.WireVersion))
				return nil
			})
		}
	}
	_ = requests.Wait() // no request returns an error
}

// stderr returns the tail of an executor's standard error, or "" if its worker does not serve it.
func (c webClient) stderr(ctx context.Context, worker *adminapi.Worker, appID, executorID string) string {
	query := url.Values{
		"appId":      {appID},
		"executorId": {executorID},
		"logType":    {"stderr"},
		"byteLength": {strconv.Itoa(stderrTailBytes)},
	}
	page := c.page(ctx, worker.WebURL, "/log/?"+query.Encode())
	text := string(page[:min(len(page), 2*stderrTailBytes)])
	if strings.HasPrefix(text, "====") { // a header with the byte range
		_, text, _ = strings.Cut(text, "\n")
	}
	text = strings.TrimSpace(strings.ToValidUTF8(text, "?"))
	// Spark's worker reports a missing log in the body, with status 200.
	if strings.HasPrefix(text, "Error: invalid log directory") || strings.HasPrefix(text, "Error: Log type") {
		return ""
	}
	return text
}

// leftovers lists the applications that the leader still has, and their executors that the workers still have.
func (c webClient) leftovers(ctx context.Context, appIDs []string, workers []*adminapi.Worker) ([]string, error) {
	view, err := c.view(ctx)
	if err != nil {
		return nil, err
	}
	var state adminapi.SparkState
	if err := c.Get(ctx, view.leaderURL, "/json/", &state); err != nil {
		return nil, fmt.Errorf("list applications at %s: %w", view.leaderURL, err)
	}
	var left []string
	for _, app := range state.ActiveApps {
		if slices.Contains(appIDs, app.ID) {
			left = append(left, "application "+app.ID)
		}
	}
	for _, w := range workers {
		var workerState struct {
			Executors []struct {
				AppID string      `json:"appid"`
				ID    json.Number `json:"id"`
			} `json:"executors"`
		}
		if c.Get(ctx, strings.TrimRight(w.WebURL, "/"), "/json/", &workerState) != nil {
			continue // rely on the leader alone
		}
		for _, e := range workerState.Executors {
			if slices.Contains(appIDs, e.AppID) {
				left = append(left, fmt.Sprintf("executor %s of %s on %s", e.ID, e.AppID, w.ID))
			}
		}
	}
	return left, nil
}

// awaitCleanup polls for leftovers until there are none or limit has passed, and returns the last list.
func (c webClient) awaitCleanup(
	ctx context.Context, appIDs []string, workers []*adminapi.Worker, limit time.Duration,
) (left []string) {
	ctx, cancel := context.WithTimeout(ctx, limit+c.Timeout)
	defer cancel()
	wait.Until(ctx, limit, 300*time.Millisecond, func() bool {
		var err error
		left, err = c.leftovers(ctx, appIDs, workers)
		if err != nil {
			left = []string{"cleanup could not be verified: " + err.Error()}
		}
		return len(left) == 0
	})
	return left
}
