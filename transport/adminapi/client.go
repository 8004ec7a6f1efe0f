package adminapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"raftmaster/transport/resolve"
	"raftmaster/transport/wait"
)

// maxResponseBytes limits a response body. A list of 100,000 executors takes about 40 MB.
const maxResponseBytes = 256 << 20

// Errors returned by a Client, possibly wrapped.
var (
	// ErrNotMaster means that the response is not one that a raftmaster sends.
	ErrNotMaster = errors.New("unexpected response: not a raftmaster, or an incompatible release")
	// ErrNoLeader means that FindLeader reached no master that holds the lease.
	ErrNoLeader = errors.New("no leader found")
	// ErrNoResponse means that every endpoint timed out or could not be dialed.
	ErrNoResponse = errors.New("no endpoint responded")
	// ErrPlaintextToken means that all Endpoints use HTTPS and the request would send the token over plain HTTP.
	ErrPlaintextToken = errors.New("refusing to send the token over plain HTTP")
	// ErrHTTPSRequired means that a plain HTTP request was sent to an HTTPS port.
	ErrHTTPSRequired = errors.New("the server requires HTTPS")
)

// Client calls the HTTP API of a cluster's masters. The zero value is usable. A Client is safe for concurrent use; its
// fields must not change after the first request. It never follows redirects, so the token cannot reach another host.
type Client struct {
	// Endpoints are the base URLs of the masters' web UIs, without a trailing slash. Get and Post also accept others,
	// such as a leader's URL reported by a standby.
	Endpoints []string
	// Token is sent with every POST and to the routes for operators. Any other GET has it only after that host has
	// responded with status 401, with 403 like Spark's JWSFilter, or that its slots for anonymous callers are taken.
	Token string
	// Timeout limits each Get and Post, but not Do. Zero means no limit.
	Timeout time.Duration
	// HTTP supplies the transport, and thereby TLS. If nil, every request uses a new direct connection.
	HTTP *http.Client

	readsNeedToken sync.Map // set of hosts
}

// operatorPath matches the routes that require the role operate even for a GET, because they reveal secrets.
var operatorPath = regexp.MustCompile(`/v1/(snapshot|debug)(/|$)`)

var defaultHTTP = &http.Client{
	Transport: &http.Transport{DialContext: resolve.Dialer{}.DialContext, DisableKeepAlives: true},
}

func (c *Client) httpClient() *http.Client {
	if c.HTTP != nil {
		return c.HTTP
	}
	return defaultHTTP
}

// Get requests endpoint+path and decodes the JSON response into out. If out is a *[]byte, it receives the raw body.
func (c *Client) Get(ctx context.Context, endpoint, path string, out any) error {
	return c.call(ctx, http.MethodGet, endpoint+path, nil, out)
}

// Post sends in as JSON to endpoint+path and decodes the response like Get.
func (c *Client) Post(ctx context.Context, endpoint, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return fmt.Errorf("encode request: %w", err)
	}
	return c.call(ctx, http.MethodPost, endpoint+path, bytes.NewReader(body), out)
}

func (c *Client) call(ctx context.Context, method, url string, body io.Reader, out any) error {
	if c.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Timeout)
		defer cancel()
	}
	req, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return err
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := c.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(http.MaxBytesReader(nil, resp.Body, maxResponseBytes))
	if err != nil {
		return fmt.Errorf("read response: %w", err)
	}
	if raw, ok := out.(*[]byte); ok {
		*raw = data
	} else if json.Unmarshal(data, out) != nil {
		return ErrNotMaster
	}
	return nil
}

// Do sends req with the token, for streams and uploads. On status 200 the caller must close the response body. Any
// other status is returned as an *Error, whose Code is empty if the body is not an API error.
func (c *Client) Do(req *http.Request) (*http.Response, error) {
	client := *c.httpClient()
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	resp, err := c.sendWithToken(req, client.Do)
	if err != nil || resp.StatusCode == http.StatusOK {
		return resp, err
	}
	defer resp.Body.Close()
	data, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10)) // the status alone still makes an error
	// net/http reports this case only by a fixed text.
	if bytes.HasPrefix(data, []byte("Client sent an HTTP request to an HTTPS server")) {
		return nil, ErrHTTPSRequired
	}
	if to, err := resp.Location(); err == nil && to.Scheme == "https" && req.URL.Scheme == "http" {
		return nil, fmt.Errorf("%w at https://%s", ErrHTTPSRequired, to.Host) // spark.ssl.standalone.enabled
	}
	apiErr := &Error{}
	if json.Unmarshal(data, apiErr) != nil || apiErr.Message == "" {
		apiErr = &Error{Message: "HTTP status " + resp.Status}
	}
	apiErr.HTTPStatus = resp.StatusCode
	return nil, apiErr
}

func (c *Client) sendWithToken(
	req *http.Request, send func(*http.Request) (*http.Response, error),
) (*http.Response, error) {
	if c.Token == "" {
		return send(req)
	}
	_, needed := c.readsNeedToken.Load(req.URL.Host)
	if !needed && req.Method == http.MethodGet && !operatorPath.MatchString(req.URL.Path) {
		resp, err := send(req)
		if err != nil {
			return nil, err
		}
		refused := resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden
		busy := resp.StatusCode == http.StatusServiceUnavailable && resp.Header.Get("Retry-After") != ""
		if !refused && !busy {
			return resp, nil
		}
		resp.Body.Close()
		c.readsNeedToken.Store(req.URL.Host, true)
	}
	plain := func(url string) bool { return !strings.HasPrefix(url, "https://") }
	onlyHTTPS := len(c.Endpoints) > 0 && !slices.ContainsFunc(c.Endpoints, plain)
	if onlyHTTPS && plain(req.URL.String()) {
		return nil, fmt.Errorf("%w to %s", ErrPlaintextToken, req.URL.Host)
	}
	req = req.Clone(req.Context())
	req.Header.Set("Authorization", "Bearer "+c.Token)
	return send(req)
}

// RoundTrip implements http.RoundTripper for callers that also contact other servers, such as workers' web UIs. It
// uses the client's transport, but sends the token only to Endpoints.
func (c *Client) RoundTrip(req *http.Request) (*http.Response, error) {
	transport := c.httpClient().Transport
	if transport == nil {
		transport = http.DefaultTransport
	}
	origin := req.URL.Scheme + "://" + req.URL.Host + "/"
	if slices.ContainsFunc(c.Endpoints, func(e string) bool { return strings.HasPrefix(e+"/", origin) }) {
		return c.sendWithToken(req, transport.RoundTrip)
	}
	return transport.RoundTrip(req)
}

// Result is the outcome of a request to one endpoint. Value is valid only if Err is nil.
type Result[T any] struct {
	Endpoint string
	Value    T
	Err      error
}

// Each calls f for all endpoints concurrently and returns the results in order.
func Each[T any](endpoints []string, f func(endpoint string) (T, error)) []Result[T] {
	return wait.Map(endpoints, func(endpoint string) Result[T] {
		value, err := f(endpoint)
		return Result[T]{Endpoint: endpoint, Value: value, Err: err}
	})
}

// GetAll requests path from all of the client's endpoints concurrently. The results are in endpoint order.
func GetAll[T any](ctx context.Context, c *Client, path string) []Result[T] {
	return Each(c.Endpoints, func(endpoint string) (v T, err error) {
		err = c.Get(ctx, endpoint, path, &v)
		return v, err
	})
}

// maxCheckTime is how long a master delays its response to CheckedStatusPath at most.
const maxCheckTime = 2 * time.Second

// Status returns /v1/status of one master.
func (c *Client) Status(ctx context.Context, endpoint string) (Status, error) {
	return c.status(ctx, endpoint, "/v1/status")
}

func (c *Client) status(ctx context.Context, endpoint, path string) (Status, error) {
	var st Status
	if err := c.Get(ctx, endpoint, path, &st); err != nil {
		return st, err
	}
	// Reject the JSON of an unrelated server: every master reports both fields, even before bootstrap.
	if st.NodeID == "" || st.Address == "" {
		return st, ErrNotMaster
	}
	return st, nil
}

// Statuses returns /v1/status of every endpoint, in endpoint order.
func (c *Client) Statuses(ctx context.Context) []Result[Status] { return c.statuses(ctx, "/v1/status") }

// CheckedStatuses is like Statuses, but requests CheckedStatusPath. The time of the check is added to Timeout.
func (c *Client) CheckedStatuses(ctx context.Context) []Result[Status] {
	checker := &Client{Endpoints: c.Endpoints, Token: c.Token, HTTP: c.HTTP}
	if c.Timeout > 0 {
		checker.Timeout = c.Timeout + maxCheckTime
	}
	return checker.statuses(ctx, CheckedStatusPath)
}

func (c *Client) statuses(ctx context.Context, path string) []Result[Status] {
	return Each(c.Endpoints, func(endpoint string) (Status, error) { return c.status(ctx, endpoint, path) })
}

// LeaderAmong returns the result of the serving leader with the highest term, or nil.
func LeaderAmong(results []Result[Status]) *Result[Status] {
	var best *Result[Status]
	for i := range results {
		r := &results[i]
		if r.Err != nil || !r.Value.Serving() {
			continue
		}
		if best == nil || r.Value.Term > best.Value.Term {
			best = r
		}
	}
	return best
}

// FindLeader returns the endpoint and status of the serving leader. If no endpoint is the leader, it tries the leaders
// that they report. The error wraps ErrNoLeader and the error of each endpoint that failed.
func (c *Client) FindLeader(ctx context.Context) (string, Status, error) {
	results := c.Statuses(ctx)
	if leader := LeaderAmong(results); leader != nil {
		return leader.Endpoint, leader.Value, nil
	}
	errs := []error{ErrNoLeader}
	tried := slices.Clone(c.Endpoints)
	for _, r := range results {
		if r.Err == nil && r.Value.Leader != nil {
			r.Endpoint = strings.TrimRight(r.Value.Leader.WebURL, "/")
			if r.Endpoint == "" || slices.Contains(tried, r.Endpoint) {
				continue
			}
			tried = append(tried, r.Endpoint)
			r.Value, r.Err = c.Status(ctx, r.Endpoint)
			if r.Err == nil && r.Value.Serving() {
				return r.Endpoint, r.Value, nil
			}
		}
		if r.Err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", r.Endpoint, r.Err))
		}
	}
	return "", Status{}, errors.Join(errs...)
}

// ReadPage returns the first limit bytes of a page of any web UI, including Spark's. do sends the request, like the Do
// method of a Client or an http.Client. Any status but 200 is an error.
func ReadPage(
	ctx context.Context, do func(*http.Request) (*http.Response, error), base, path string, limit int64,
) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimRight(base, "/")+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: HTTP status %s", req.URL.Redacted(), resp.Status)
	}
	return io.ReadAll(io.LimitReader(resp.Body, limit))
}
