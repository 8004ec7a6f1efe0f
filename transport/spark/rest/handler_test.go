package rest

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/limit"
)

// minimal has only the fields that Spark 4 requires.
const minimal = `{"action":"CreateSubmissionRequest","clientSparkVersion":"4.3.0",` +
	`"appResource":"file:/a.jar","mainClass":"a.Main","sparkProperties":{}}`

// As in Spark, each route matches by prefix and the ID is the next path element.
func TestRoutes(t *testing.T) {
	for _, c := range []struct {
		method, path string
		status       int
		calls        string
	}{
		{"POST", "/v1/submissions/kill/driver-1", 200, "kill driver-1"},
		{"POST", "/v1/submissions/kill/driver-1/and/more", 200, "kill driver-1"},
		{"POST", "/v1/submissions/kill/driver%20x", 200, "kill driver x"},
		{"POST", "/v1/submissions/kill/", 400, ""},
		{"POST", "/v1/submissions/kill", 400, ""},
		{"POST", "/v1/submissions/kill//driver-1", 400, ""},
		{"GET", "/v1/submissions/kill/driver-1", 405, ""},
		{"GET", "/v1/submissions/status/driver-1", 200, "status driver-1"},
		{"GET", "/v1/submissions/status/driver-1/", 200, "status driver-1"},
		{"HEAD", "/v1/submissions/status/driver-1", 200, "status driver-1"},
		{"POST", "/v1/submissions/status/driver-1", 405, ""},
		{"DELETE", "/v1/submissions/status/driver-1", 405, ""},
		{"POST", "/v1/submissions/killall", 200, "killall"},
		{"POST", "/v1/submissions/killall/x", 200, "killall"},
		{"GET", "/v1/submissions/killall", 405, ""},
		{"POST", "/v1/submissions/clear", 200, "clear"},
		{"GET", "/v1/submissions/clear", 405, ""},
		{"GET", "/v1/submissions/readyz", 200, "ready"},
		{"GET", "/v1/submissions/readyz/", 200, "ready"},
		{"POST", "/v1/submissions/readyz", 405, ""},
		{"POST", "/v1/submissions/create", 200, "submit"},
		{"POST", "/v1/submissions/create/x", 200, "submit"},
		{"GET", "/v1/submissions/create", 405, ""},
		{"TRACE", "/v1/submissions/create", 405, ""},
		{"OPTIONS", "/v1/submissions/create", 200, ""},
		{"POST", "/v1/submissions/creates", 400, ""},
		{"POST", "/v1/submissions", 400, ""},
		{"POST", "/v1/submissions/", 400, ""},
		{"PUT", "/", 400, ""},
		{"GET", "/v1/other/kill", 400, ""},
		{"GET", "/v2", 468, ""},
		{"GET", "/favicon.ico", 468, ""},
	} {
		f := &fake{}
		opts, seen := options(f), ""
		opts.Observe = func(call string, status int) { seen += fmt.Sprint(call, status) }
		resp, body := ask(t, NewHandler(opts), c.method, c.path, minimal)
		request := c.method + " " + c.path
		if rt, _ := findRoute(c.path); rt != nil {
			seen = strings.TrimPrefix(seen, rt.name)
		}
		assert.Equal(t, strconv.Itoa(c.status), seen, "%s: the observed status", request)
		assert.Equal(t, c.status, resp.StatusCode, request)
		assert.Equal(t, c.calls, strings.Join(f.calls, ","), request)
		switch typ := resp.Header.Get("Content-Type"); {
		case c.method == "OPTIONS":
		case c.status == 405:
			assert.Regexp(t, `^text/html`, typ, request)
			assert.NotEmpty(t, resp.Header.Get("Allow"), request)
		default:
			assert.Equal(t, "application/json;charset=utf-8", typ, request)
		}
		if c.method == "HEAD" {
			assert.Empty(t, body, request)
			assert.NotEqual(t, "0", resp.Header.Get("Content-Length"), request)
		}
	}
}

// Client input is echoed only in short excerpts, and never as HTML.
func TestClientInputIsClippedAndEscaped(t *testing.T) {
	h := NewHandler(options(&fake{}))
	long := strings.Repeat("<script>", 2000)
	for _, path := range []string{"/" + long, "/v1/submissions/status/" + long, "/v1/" + long} {
		resp, body := ask(t, h, "GET", path, "")
		require.LessOrEqual(t, len(body), 1000, "%.40s", path)
		assert.NotRegexp(t, `^text/html`, resp.Header.Get("Content-Type"), "%.40s", path)
		assert.Equal(t, "nosniff", resp.Header.Get("X-Content-Type-Options"), "%.40s", path)
	}
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", base+"/create", nil)
	r.Method = "<B>"
	h.ServeHTTP(w, r)
	assert.Equal(t, 405, w.Code)
	assert.NotContains(t, w.Body.String(), "<B>", "unescaped client input")
}

// A standby responds with the text that sends Spark's clients to the next master, and names the leader (G-74).
func TestS13_StandbyRedirectsClients(t *testing.T) {
	leader := "The leader is spark://b:7077, http://b:6066."
	for _, c := range []struct{ method, path, action, first string }{
		{"POST", "create", "CreateSubmissionResponse",
			"Current state is not alive: STANDBY. Can only accept driver submissions in ALIVE state."},
		{"POST", "kill/d", "KillSubmissionResponse",
			"Current state is not alive: STANDBY. Can only kill drivers in ALIVE state."},
		{"POST", "killall", "KillAllSubmissionResponse",
			"Current state is not alive: STANDBY. Can only kill drivers in ALIVE state."},
		{"POST", "clear", "ClearResponse", "Current state is not alive: STANDBY."}, // G-73
	} {
		f := &fake{err: &NotAliveError{State: "STANDBY", Leader: leader}}
		resp, body := ask(t, NewHandler(options(f)), c.method, base+"/"+c.path, minimal)
		text := message(t, body)
		assert.Equal(t, 200, resp.StatusCode, c.path)
		assert.Regexp(t, "^"+regexp.QuoteMeta(c.first), text, c.path)
		assert.Regexp(t, " "+regexp.QuoteMeta(leader)+"$", text, c.path)
		assert.Contains(t, body, `"success" : false`, c.path)
		assert.Contains(t, body, `"action" : "`+c.action+`"`, c.path)
		assert.NotContains(t, body, "driverState", c.path)
		if c.path == "create" {
			assert.NotContains(t, body, "submissionId")
		}
	}
}

func TestS14_StatusWithoutALeaderNamesNoSubmission(t *testing.T) {
	resp, body := ask(t, NewHandler(options(&fake{err: &NotAliveError{State: "STANDBY"}})), "GET", base+"/status/d", "")
	assert.Equal(t, 503, resp.StatusCode)
	assert.NotContains(t, body, "submissionId")
}

func TestG73_StandbysAreNotReady(t *testing.T) {
	h := NewHandler(options(&fake{err: &NotAliveError{State: "STANDBY", Leader: "The leader is spark://b:7077."}}))
	resp, body := ask(t, h, "GET", base+"/readyz", "")
	assert.Equal(t, 503, resp.StatusCode)
	assert.Equal(t, "Master is not ready. The leader is spark://b:7077.", message(t, body))
	assert.Contains(t, body, `"ErrorResponse"`)
	h = NewHandler(options(&fake{err: errors.New("no lease")}))
	resp, body = ask(t, h, "GET", base+"/readyz", "")
	assert.Equal(t, 503, resp.StatusCode, body)
	assert.Equal(t, "Master is not ready.", message(t, body), body)
}

// A client must not resubmit a driver that may have been accepted, and Spark's client stops only at a 500 that is not
// JSON. The other calls may be retried.
func TestUnknownOutcome(t *testing.T) {
	h := NewHandler(options(&fake{err: errors.New("deposed: secret details")}))
	for _, c := range []struct {
		method, path, typ string
		status            int
	}{
		{"POST", "create", "text/html;charset=utf-8", 500},
		{"POST", "kill/d", "application/json;charset=utf-8", 503},
		{"POST", "killall", "application/json;charset=utf-8", 503},
		{"POST", "clear", "application/json;charset=utf-8", 503},
		{"GET", "status/d", "application/json;charset=utf-8", 503},
	} {
		resp, body := ask(t, h, c.method, base+"/"+c.path, minimal)
		assert.Equal(t, c.status, resp.StatusCode, c.path)
		assert.Equal(t, c.typ, resp.Header.Get("Content-Type"), c.path)
		assert.NotContains(t, body, "secret", c.path)
	}
	h = NewHandler(options(&fake{err: &InvalidError{Reason: "too large."}}))
	resp, body := ask(t, h, "POST", base+"/create", minimal)
	assert.Equal(t, 400, resp.StatusCode, "invalid")
	assert.Contains(t, body, "too large.")
}

// Any web page can make a browser send a submission as plain text, which must not start a driver. Reads are allowed.
func TestBrowserRequestsAreRejected(t *testing.T) {
	for _, head := range [][2]string{{"Origin", "http://evil.example"}, {"Origin", "null"},
		{"Origin", "http://example.com"},
		{"Sec-Fetch-Site", "cross-site"}, {"Sec-Fetch-Site", "same-site"}, {"Sec-Fetch-Site", "same-origin"}} {
		for _, call := range []string{"/create", "/kill/driver-1", "/killall", "/clear"} {
			f := &fake{}
			r := httptest.NewRequest("POST", base+call, strings.NewReader(minimal))
			r.Header.Set("Content-Type", "text/plain")
			r.Header.Set(head[0], head[1])
			w := httptest.NewRecorder()
			NewHandler(options(f)).ServeHTTP(w, r)
			assert.Equal(t, http.StatusForbidden, w.Code, "%s with %s: %s", call, head, w.Body)
			assert.Empty(t, f.calls, "%s with %s: %s", call, head, w.Body)
		}
		r := httptest.NewRequest("GET", base+"/status/driver-1", nil)
		r.Header.Set(head[0], head[1])
		w := httptest.NewRecorder()
		NewHandler(options(&fake{})).ServeHTTP(w, r)
		assert.Equal(t, http.StatusOK, w.Code, "status with %s", head)
	}
}

// As in Spark, a rejected submission gets 200 with success false, and a status includes the driver's exception.
func TestLeaderRejectionAndDriverException(t *testing.T) {
	f := &fake{submit: Submitted{Message: "no."}, status: DriverStatus{
		Found: true, State: "ERROR", Exception: "java.io.IOException: gone",
	}}
	h := NewHandler(options(f))
	want := "{\n  \"action\" : \"CreateSubmissionResponse\",\n  \"message\" : \"no.\",\n  \"serverSparkVersion\" : " +
		"\"4.3.0\",\n  \"success\" : false\n}"
	_, body := ask(t, h, "POST", base+"/create", minimal)
	assert.Equal(t, want, body)
	_, body = ask(t, h, "GET", base+"/status/d", "")
	assert.Equal(t, "Exception from the cluster:\njava.io.IOException: gone", message(t, body))
	assert.Contains(t, body, `"success" : true`)
}

func TestUnknownFields(t *testing.T) {
	f := &fake{submit: Submitted{ID: "d", Success: true}}
	body := strings.Replace(minimal, "{", `{"zeta":1,"alpha":{"x":[]},"message":"m",`, 1)
	_, got := ask(t, NewHandler(options(f)), "POST", base+"/create", body)
	assert.Contains(t, got, `  "unknownFields" : [ "zeta", "alpha" ]`)
}

// endless is an infinite body that counts the bytes read.
type endless struct{ read int64 }

func (e *endless) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = ' '
	}
	e.read += int64(len(b))
	return len(b), nil
}

// An oversized body gets 413 and is not read further, whether or not its length was declared.
func TestLargeBodies(t *testing.T) {
	opts := options(&fake{})
	opts.MaxBodyBytes = 100_000
	h := NewHandler(opts)
	for _, announced := range []int64{-1, 100_001, 1 << 50} {
		src := &endless{}
		r := httptest.NewRequest("POST", base+"/create", io.NopCloser(src))
		r.ContentLength = announced
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		assert.Equal(t, http.StatusRequestEntityTooLarge, w.Code, "%d announced", announced)
		assert.LessOrEqual(t, int(src.read), 200_000, "bytes read, %d announced", announced)
		if announced > 0 {
			assert.Zero(t, src.read, "bytes read, %d announced", announced)
		}
	}
	exact := minimal + strings.Repeat(" ", 100_000-len(minimal))
	resp, body := ask(t, h, "POST", base+"/create", exact)
	assert.Equal(t, 200, resp.StatusCode, "%d bytes: %s", len(exact), body)
	assert.Zero(t, h.bodies.Used(), "bytes of the budget leaked")
}

var largeBody = minimal + strings.Repeat(" ", 4*firstBodyBytes)

func TestStalledBodyGivesWayToAnotherAddress(t *testing.T) {
	h := NewHandler(options(&fake{submit: Submitted{ID: "d", Success: true}}))
	const held = 15 * firstBodyBytes // by a buffer that has doubled four times
	h.bodies = limit.NewPool(held, 0)
	server := httptest.NewServer(h)
	defer server.Close()
	stalled, err := net.Dial("tcp", server.Listener.Addr().String())
	require.NoError(t, err)
	defer stalled.Close()
	deadline := time.Now().Add(time.Minute)
	_ = stalled.SetDeadline(deadline)
	fmt.Fprintf(stalled, "POST %s/create HTTP/1.1\r\nHost: m\r\nContent-Length: %d\r\n\r\n%s",
		base, 1<<20, make([]byte, 9*firstBodyBytes))
	for h.bodies.Used() < held && time.Now().Before(deadline) {
		time.Sleep(time.Millisecond)
	}
	resp, body := ask(t, h, "POST", base+"/create", largeBody)
	assert.Equal(t, 200, resp.StatusCode, "another address: %s", body)
	line, err := bufio.NewReader(stalled).ReadString('\n')
	assert.Contains(t, line, " 503 ", "response to the stalled request, %v", err)
}

// An address that sends many large bodies at once must leave room for others.
func TestPerAddressBodyBudget(t *testing.T) {
	h := NewHandler(options(&fake{submit: Submitted{ID: "d", Success: true}}))
	send := func(ip, body string) int {
		r := httptest.NewRequest("POST", base+"/create", strings.NewReader(body))
		r.RemoteAddr = ip + ":1"
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w.Code
	}
	assert.Equal(t, 200, send("192.0.2.1", minimal+strings.Repeat(" ", DefaultBodyBytes-len(minimal))),
		"the largest body")
	held := h.bodies.Reserve("192.0.2.1", limit.Pinned, nil)
	require.True(t, held.Grow(maxBodiesPerIP), "the address's quota is not free")
	assert.Equal(t, http.StatusServiceUnavailable, send("192.0.2.1", largeBody), "beyond its quota")
	assert.Equal(t, 200, send("192.0.2.2", largeBody), "another address")
	assert.Equal(t, 200, send("192.0.2.1", minimal), "an ordinary body")
	held.Release()
	assert.Zero(t, h.bodies.Used(), "bytes are still counted")
}

func TestTruncatedBody(t *testing.T) {
	h := NewHandler(options(&fake{}))
	r := httptest.NewRequest("POST", base+"/create",
		io.MultiReader(strings.NewReader(minimal), iotest.ErrReader(io.ErrUnexpectedEOF)))
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	assert.Equal(t, 400, w.Code)
	assert.Zero(t, h.bodies.Used())
}

// A panic fails one request and reveals no details to the client.
func TestPanicIsRecovered(t *testing.T) {
	opts := options(nil)
	opts.Backend = nilBackend{}
	resp, body := ask(t, NewHandler(opts), "POST", base+"/killall", "")
	assert.Equal(t, 500, resp.StatusCode)
	assert.NotContains(t, body, "nil pointer")
}

type nilBackend struct{ Backend }

func TestRequiredOptions(t *testing.T) {
	defer func() {
		assert.NotNil(t, recover(), "NewHandler did not panic without a Backend")
	}()
	NewHandler(Options{})
}

func ExampleNotAliveError() {
	fmt.Println((&NotAliveError{State: "STANDBY", Leader: "The leader is spark://b:7077."}).message(opKill))
	// Output: Current state is not alive: STANDBY. Can only kill drivers in ALIVE state. The leader is spark://b:7077.
}
