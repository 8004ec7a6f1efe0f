package masterui

import (
	"archive/zip"
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"html"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/forward"
	"raftmaster/transport/web/webauth"
)

var actionURLs = []string{
	"/action/kill?kind=app&id=app-1", "/action/drain?worker=a1", "/action/undrain?worker=a1",
	"/action/decommission?worker=a1", "/action/transfer-leadership", "/action/snapshot", "/action/debug",
	"/action/sharing-on?grace=5m", "/action/sharing-off",
}

// hostOperations has workers whose host is the first letter of their ID. The host a has a1 and a2; x is unknown.
type hostOperations struct{ *fakeOperations }

func (o hostOperations) Drain(_ context.Context, req adminapi.DrainRequest) (adminapi.WorkerChange, error) {
	host := req.Worker[:1]
	if host == "x" {
		return adminapi.WorkerChange{}, adminapi.Errorf(adminapi.CodeNotFound, "no worker x")
	}
	o.drains = append(o.drains, req)
	workers := []adminapi.Worker{{ID: host + "1"}, {ID: host + "2"}}
	return adminapi.WorkerChange{Host: host, Changed: 1, Workers: workers}, nil
}

func (o hostOperations) Decommission(_ context.Context, r adminapi.DecommissionRequest) (adminapi.WorkerChange, error) {
	return adminapi.WorkerChange{Changed: 1, Workers: []adminapi.Worker{{ID: r.Worker, Executors: 2}}}, nil
}

// actionMaster is a master with all actions. done lists those that were not dry runs.
type actionMaster struct {
	*forms
	done []Action
}

func newActionMaster(changes ...func(*Options)) *actionMaster {
	m := &actionMaster{}
	m.forms = newForms(func(o *Options) {
		o.Snapshots, o.DecommissionAllow = &fakeSnapshots{}, AllowAll
		o.Operations = hostOperations{o.Operations.(*fakeOperations)}
		o.OnAction = func(a Action) { m.done = append(m.done, a) }
		for _, change := range changes {
			change(o)
		}
	})
	return m
}

func (m *actionMaster) post(target, csrf string, header map[string]string) *httptest.ResponseRecorder {
	return m.send(http.MethodPost, target, url.Values{"csrfToken": {csrf}}, header)
}

func TestActionAccess(t *testing.T) {
	secured, open := newActionMaster(withTwoTokens), newActionMaster()
	proxying := newActionMaster(func(o *Options) { o.ReverseProxy = true })
	locked := newActionMaster(func(o *Options) { o.Authenticate = true })
	// The sign-in cookies come from another master.
	operator, operatorCSRF := newActionMaster(withTwoTokens).signIn(t, "act")
	reader, readerCSRF := newActionMaster(withTwoTokens).signIn(t, "look")
	for _, c := range []struct {
		name      string
		m         *actionMaster
		header    map[string]string
		csrf      string
		get, post int
	}{
		{"nobody", secured, visitor(), secured.h.csrfToken, 401, 401},
		{"reader", secured, reader, readerCSRF, 403, 403},
		{"operator", secured, operator, operatorCSRF, 200, 200},
		{"no CSRF token", secured, operator, "", 200, 403},
		{"CSRF token of a reader", secured, operator, readerCSRF, 200, 403},
		{"CSRF token of an anonymous caller", secured, operator, secured.h.csrfToken, 200, 403},
		{"another origin", secured, with(operator, "Origin", "http://localhost:4040"), operatorCSRF, 200, 403},
		{"another port", secured, with(operator, "Sec-Fetch-Site", "same-site"), operatorCSRF, 200, 403},
		{"empty bearer token", secured, with(operator, "Authorization", "Bearer "), "", 200, 403},
		{"bearer token", secured, visitor("Authorization", "Bearer act"), "", 200, 200},
		{"no tokens, local", open, nil, open.h.csrfToken, 200, 200},
		{"no tokens, no CSRF token", open, nil, "", 200, 403},
		{"no tokens, remote", open, visitor(), open.h.csrfToken, 403, 403},
		{"no tokens, DNS rebinding", open, map[string]string{"Host": "evil.example"}, open.h.csrfToken, 403, 403},
		{"no tokens, reverse proxy", proxying, nil, proxying.h.csrfToken, 403, 403},
		{"no tokens, spark.authenticate", locked, nil, locked.h.csrfToken, 403, 403},
	} {
		for _, target := range actionURLs {
			c.m.done = nil
			assert.Equal(t, c.get, c.m.send(http.MethodGet, target, nil, c.header).Code, "%s: GET %s", c.name, target)
			assert.Empty(t, c.m.done, "%s: GET %s", c.name, target)
			assert.Equal(t, c.post, c.m.post(target, c.csrf, c.header).Code,
				"%s: POST %s; did %v", c.name, target, c.m.done)
			assert.Equal(t, c.post == 200, len(c.m.done) == 1, "%s: POST %s; did %v", c.name, target, c.m.done)
		}
	}
}

func TestRefusedActionNamesTheNextStep(t *testing.T) {
	for _, c := range []struct {
		name, want string
		change     func(*Options)
	}{
		{"drain", "admin token is configured", func(*Options) {}},
		{"kill", "spark.ui.killEnabled", func(o *Options) { o.KillEnabled = false }},
		{"decommission", "spark.decommission.enabled", func(o *Options) { o.DecommissionEnabled = false }},
		{"decommission", "allow.mode is DENY; set it", func(o *Options) { o.DecommissionAllow = AllowDeny }},
		{"decommission", "allow.mode is LOCAL", func(o *Options) { o.DecommissionAllow = AllowLocal }},
		{"other", "no action", func(*Options) {}},
	} {
		m := newActionMaster(c.change)
		f := frame{Request: httptest.NewRequest(http.MethodGet, "/", nil), h: m.h, refusals: map[string]string{}}
		mustContain(t, f.Refusal(c.name), c.want)
		mustContain(t, m.post("/action/"+c.name, m.h.csrfToken, visitor()).Body.String(), c.want)
	}
}

func TestActionOnSeveralWorkers(t *testing.T) {
	m := newActionMaster()
	m.state.executors = []adminapi.Executor{
		{AppID: "app-1", WorkerID: "a1"}, {AppID: "app-2", WorkerID: "a1"}, {AppID: "app-2", WorkerID: "b;1"},
		{AppID: "app-3", WorkerID: "c1"},
	}
	w := m.send(http.MethodGet, "/action/decommission?worker=a1&worker=b%3B1", nil, nil)
	mustContain(t, html.UnescapeString(w.Body.String()), "Ends 4 executors of 2 applications", "cannot be undone",
		"raftctl decommission a1\nraftctl decommission 'b;1'")

	w = m.post("/action/drain?worker=a1&worker=a2&worker=b1&worker=x1&worker=c1", m.h.csrfToken, nil)
	mustContain(t, w.Body.String(), "Only the workers below were changed", "No worker x",
		`href="/action/undrain?worker=a&amp;worker=b&amp;"`)
	want := []adminapi.DrainRequest{{Worker: "a1", On: true}, {Worker: "b1", On: true}}
	assert.Equal(t, http.StatusNotFound, w.Code)
	assert.Equal(t, want, m.ops.drains)
	for _, n := range []int{0, maxActionWorkers + 1} {
		assert.Equal(t, 400, m.post("/action/drain?"+strings.Repeat("worker=a&", n), m.h.csrfToken, nil).Code,
			"%d workers", n)
	}
}

type connFrom struct {
	net.Conn
	remote string
}

func (c connFrom) RemoteAddr() net.Addr { return tcpAddr(c.remote) }

func tcpAddr(address string) net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address))
}

// standbyOf makes a master at the given address forward to leader.
func standbyOf(t *testing.T, leader *actionMaster, address string) func(*Options) {
	return func(o *Options) {
		o.DialLeader = func(ctx context.Context, client string) net.Conn {
			near, far := net.Pipe()
			done := make(chan error)
			go func() { done <- forward.Serve(ctx, connFrom{far, address}, tcpAddr(client), leader.h.Forwarded()) }()
			t.Cleanup(func() {
				assert.NoError(t, <-done, "serve the forwarded action")
			})
			return near
		}
	}
}

// An action through a standby needs the permission of both masters.
func TestForwardingWidensNoRights(t *testing.T) {
	none, operator := func(*Options) {}, visitor("Authorization", "Bearer act")
	only := func(token webauth.Token) func(*Options) {
		return func(o *Options) { o.Tokens = fakeTokens{byValue: map[string]webauth.Token{"act": token}} }
	}
	for _, c := range []struct {
		name            string
		standby, leader func(*Options)
		address         string
		header          map[string]string
		actor           string
	}{
		{"operator", withTwoTokens, withTwoTokens, "203.0.113.9:1", operator, "ops"},
		{"reader on the standby", only(webauth.Token{Name: "ops"}), withTwoTokens, "203.0.113.9:1", operator, ""},
		{"reader on the leader", withTwoTokens, only(webauth.Token{Name: "ops"}), "203.0.113.9:1", operator, ""},
		{"revoked on the leader", withTwoTokens, only(webauth.Token{Name: "new", Operate: true}),
			"203.0.113.9:1", operator, ""},
		{"leader without tokens", withTwoTokens, none, localCaller, operator, ""},
		{"standby without tokens", none, withTwoTokens, localCaller, nil, ""},
		{"disabled on the leader", none, func(o *Options) { o.KillEnabled = false }, localCaller, nil, ""},
		{"local to both", none, none, localCaller, nil, "local"},
		{"local to the standby", none, none, "203.0.113.9:1", nil, ""},
	} {
		leader := newActionMaster(c.leader)
		standby := newActionMaster(c.standby, standbyOf(t, leader, c.address))
		w := standby.post(actionURLs[0], standby.h.csrfToken, c.header)
		actor := ""
		for _, a := range leader.done {
			actor += a.Actor
		}
		assert.Equal(t, c.actor, actor, "%s: %d; the leader did %v", c.name, w.Code, leader.done)
		assert.Equal(t, c.actor != "", w.Code == http.StatusOK,
			"%s: %d; the leader did %v", c.name, w.Code, leader.done)
		assert.Empty(t, standby.ops.kills, "%s: %d; the leader did %v", c.name, w.Code, leader.done)
	}
}

func TestLostLeaderLeavesOutcomeUnknown(t *testing.T) {
	m := newActionMaster(func(o *Options) {
		o.DialLeader = func(context.Context, string) net.Conn {
			near, far := net.Pipe()
			go func() {
				r := bufio.NewReader(far)
				_, _ = r.ReadString('\n') // the method
				_, _ = r.ReadString('\n') // the request
				_ = far.Close()
			}()
			return near
		}
	})
	mustContain(t, m.post(actionURLs[0], m.h.csrfToken, nil).Body.String(), "The outcome is unknown")
	assert.Empty(t, m.ops.kills, "the standby repeated the action")
}

func TestDebugBundleSurvivesFailedPart(t *testing.T) {
	m := newActionMaster(func(o *Options) {
		o.Debug = []DebugPart{
			{"disk", jsonType, func(context.Context, io.Writer) error { return errors.New("timed out") }},
			{"log", "text/plain", func(_ context.Context, w io.Writer) error {
				_, err := io.WriteString(w, "line")
				return err
			}},
		}
	})
	body := m.post("/action/debug", m.h.csrfToken, nil).Body.Bytes()
	archive, err := zip.NewReader(bytes.NewReader(body), int64(len(body)))
	require.NoError(t, err)
	text := ""
	for _, file := range archive.File {
		r, err := file.Open()
		require.NoError(t, err)
		text += fmt.Sprintf("%s: %s\n", file.Name, drain(t, r))
	}
	mustContain(t, text, "status.json: {", "10.0.0.1:7077", "disk.json: \nerror: timed out", "log.txt: line")
}

func FuzzServeForwarded(f *testing.F) {
	f.Add(`{"Name":"kill","Params":{"id":["a"]},"Caller":{"Name":"grafana","Operate":true}}`)
	f.Add(`{"Name":"drain","Params":{"worker":["a"]},"Caller":{"Name":"ops","Operate":true,"JWS":true}}`)
	f.Add(`{"Name":"snapshot","Params":null}`)
	f.Fuzz(func(t *testing.T, request string) {
		m := newActionMaster(func(o *Options) {
			o.Tokens = fakeTokens{byValue: map[string]webauth.Token{"look": twoTokens["look"]}}
		})
		near, far := net.Pipe()
		go func() { _, _ = io.WriteString(near, "action\n"+request); _ = near.Close() }()
		_ = forward.Serve(t.Context(), connFrom{far, localCaller}, tcpAddr(localCaller), m.h.Forwarded())
		_ = far.Close()
		assert.Zero(t, len(m.ops.kills)+len(m.ops.drains)+len(m.lead.transfers)+len(m.done),
			"%q made a change on a master whose only token reads", request)
	})
}
