package realspark

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"time"

	"raftmaster/transport/adminapi"
)

// client disables keep-alives so that each request observes the current state of a killed or paused master.
var client = &http.Client{
	Timeout:       2 * time.Second,
	Transport:     &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

const maxBody = 64 << 20

// State is Spark's /json/ with lookup helpers.
type State struct{ adminapi.SparkState }

// Worker returns the worker on host that is in the given state. An empty state matches any.
func (s State) Worker(host, state string) (adminapi.SparkWorker, error) {
	for _, w := range s.Workers {
		if w.Host == host && (state == "" || w.State == state) {
			return w, nil
		}
	}
	return adminapi.SparkWorker{}, fmt.Errorf("no worker on %s in state %q among %+v", host, state, s.Workers)
}

// App returns the active or completed application with the given ID.
func (s State) App(id string) (adminapi.SparkApp, error) {
	for _, list := range [][]adminapi.SparkApp{s.ActiveApps, s.CompletedApps} {
		for _, a := range list {
			if a.ID == id {
				return a, nil
			}
		}
	}
	return adminapi.SparkApp{}, fmt.Errorf("no application %s: active %+v, completed %+v",
		id, s.ActiveApps, s.CompletedApps)
}

// Get fetches a path of the web port and returns status code and body.
func (m *Master) Get(path string) (int, string, error) {
	request, err := http.NewRequest(http.MethodGet, m.WebURL()+path, nil)
	if err != nil {
		return 0, "", err
	}
	if token := m.cluster.opts.ReadToken; token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxBody))
	return response.StatusCode, string(body), err
}

// GetOK returns an error unless the response to path has status 200.
func (m *Master) GetOK(path string) error {
	code, body, err := m.Get(path)
	if err != nil {
		return err
	}
	if code != http.StatusOK {
		return fmt.Errorf("%s%s: %d %.200s", m.Name(), path, code, strings.TrimSpace(body))
	}
	return nil
}

func (m *Master) getJSON(path string, out any) error {
	api := adminapi.Client{HTTP: client, Timeout: client.Timeout, Token: m.cluster.opts.ReadToken}
	return api.Get(context.Background(), m.WebURL(), path, out)
}

// JSON reads Spark's /json/.
func (m *Master) JSON() (State, error) {
	var s State
	err := m.getJSON("/json/", &s)
	return s, err
}

// Status reads /v1/status of a raftmaster.
func (m *Master) Status() (adminapi.Status, error) {
	var s adminapi.Status
	err := m.getJSON("/v1/status", &s)
	return s, err
}

// Workers returns the workers from /v1/workers.
func (m *Master) Workers() ([]adminapi.Worker, error) {
	var answer adminapi.WorkersResponse
	err := m.getJSON("/v1/workers", &answer)
	return answer.Workers, err
}

// Executors returns the unfinished executors from /v1/executors.
func (m *Master) Executors() ([]adminapi.Executor, error) {
	var answer adminapi.ExecutorsResponse
	err := m.getJSON("/v1/executors", &answer)
	return answer.Executors, err
}

// Raftctl runs "raftctl -o json" against all masters and returns its exit code. It decodes the output into into, unless
// that is nil.
func (c *Cluster) Raftctl(into any, args ...string) (int, error) {
	return c.RaftctlWithin(startTimeout, into, args...)
}

// RaftctlWithin is like Raftctl with the given timeout.
func (c *Cluster) RaftctlWithin(limit time.Duration, into any, args ...string) (int, error) {
	bin, err := c.programs()
	if err != nil {
		return 0, err
	}
	endpoints := make([]string, len(c.masters))
	for i, m := range c.masters {
		endpoints[i] = m.WebURL()
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, bin.Raftctl,
		append([]string{"--endpoints", strings.Join(endpoints, ","), "-o", "json"}, args...)...)
	cmd.Env = append(cmd.Environ(), c.opts.RaftctlEnv...)
	out, err := cmd.Output()
	if cmd.ProcessState == nil {
		return 0, fmt.Errorf("raftctl: %w", err)
	}
	if into != nil {
		if err := json.Unmarshal(out, into); err != nil {
			return cmd.ProcessState.ExitCode(), fmt.Errorf("raftctl %v printed %.300q: %w", args, out, err)
		}
	}
	return cmd.ProcessState.ExitCode(), nil
}
