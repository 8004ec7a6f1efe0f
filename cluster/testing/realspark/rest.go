package realspark

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

// Submission holds any response of the REST submission gateway (SubmitRestProtocolResponse.scala).
type Submission struct {
	Action         string `json:"action"`
	Message        string `json:"message"`
	Version        string `json:"serverSparkVersion"`
	ID             string `json:"submissionId"`
	Success        bool   `json:"success"`
	DriverState    string `json:"driverState"`
	WorkerID       string `json:"workerId"`
	WorkerHostPort string `json:"workerHostPort"`
}

// restClient has a long timeout because the first response of Spark's gateway takes seconds on a loaded machine.
var restClient = &http.Client{Timeout: 30 * time.Second, Transport: client.Transport}

// RESTAddress is host:port of the submission gateway.
func (m *Master) RESTAddress() string { return net.JoinHostPort(m.Host, m.port(masterREST)) }

// RESTURLOf returns the master URL that makes spark-submit use the REST gateways of the given masters.
func RESTURLOf(masters ...*Master) string {
	list := make([]string, len(masters))
	for i, m := range masters {
		list[i] = m.RESTAddress()
	}
	return "spark://" + strings.Join(list, ",")
}

// REST calls a gateway route, for example POST /create, and returns the HTTP status and the decoded response. body may
// be nil. It may be called from any goroutine.
func (m *Master) REST(method, route string, body any) (int, Submission, error) {
	var answer Submission
	var reader io.Reader
	if body != nil {
		data, err := json.Marshal(body)
		if err != nil {
			return 0, answer, err
		}
		reader = bytes.NewReader(data)
	}
	request, err := http.NewRequest(method, "http://"+m.RESTAddress()+"/v1/submissions"+route, reader)
	if err != nil {
		return 0, answer, err
	}
	request.Header.Set("Content-Type", "application/json;charset=utf-8")
	response, err := restClient.Do(request)
	if err != nil {
		return 0, answer, err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(io.LimitReader(response.Body, maxBody))
	if err != nil {
		return response.StatusCode, answer, err
	}
	if err := json.Unmarshal(data, &answer); err != nil {
		return response.StatusCode, answer, fmt.Errorf("%s %s of %s: %d %.200q: %w",
			method, route, m.Name(), response.StatusCode, data, err)
	}
	return response.StatusCode, answer, nil
}

// DriverStatus asks the leader's gateway about a driver.
func (c *Cluster) DriverStatus(id string) (Submission, error) {
	leader, err := c.findLeader(nil)
	if err != nil {
		return Submission{}, err
	}
	code, s, err := leader.REST(http.MethodGet, "/status/"+id, nil)
	if err == nil && code != http.StatusOK {
		err = fmt.Errorf("status of %s: %d %+v", id, code, s)
	}
	return s, err
}

// WaitDriver waits until the leader reports the driver in the given state, and returns that response.
func (c *Cluster) WaitDriver(id, state string) Submission {
	c.tb.Helper()
	var s Submission
	Eventually(c.tb, startTimeout, id+" "+state, func() error {
		var err error
		s, err = c.DriverStatus(id)
		if err != nil {
			return err
		}
		if !s.Success || s.DriverState != state {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
	return s
}

// KillDriver sends a kill request to the leader's gateway and fails the test unless it is accepted.
func (c *Cluster) KillDriver(id string) {
	c.tb.Helper()
	Eventually(c.tb, startTimeout, "request to kill "+id, func() error {
		leader, err := c.findLeader(nil)
		if err != nil {
			return err
		}
		code, s, err := leader.REST(http.MethodPost, "/kill/"+id, nil)
		if err == nil && (code != http.StatusOK || !s.Success) {
			err = fmt.Errorf("%d %+v", code, s)
		}
		return err
	})
}
