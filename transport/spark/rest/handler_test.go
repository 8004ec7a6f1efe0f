package rest

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"time"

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
		if rt, _ := findRoute(c.path); seen != strconv.Itoa(c.status) &&
			(rt == nil || seen != rt.name+strconv.Itoa(c.status)) {
			t.Errorf("%s %s: observed %q", c.method, c.path, seen)
		}
		if resp.StatusCode != c.status || strings.Join(f.calls, ",") != c.calls {
			t.Errorf("%s %s: %d, calls %v; want %d, %q", c.method, c.path, resp.StatusCode, f.calls, c.status, c.calls)
		}
		switch typ := resp.Header.Get("Content-Type"); {
		case c.method == "OPTIONS":
		case c.status == 405 && (!strings.HasPrefix(typ, "text/html") || resp.Header.Get("Allow") == ""):
			t.Errorf("%s %s: %s, Allow %q", c.method, c.path, typ, resp.Header.Get("Allow"))
		case c.status != 405 && typ != "application/json;charset=utf-8":
			t.Errorf("%s %s: %s %s", c.method, c.path, typ, body)
		}
		if c.method == "HEAD" && (body != "" || resp.Header.Get("Content-Length") == "0") {
			t.Errorf("HEAD response has body %q or no length", body)
		}
	}
}

// Client input is echoed only in short excerpts, and never as HTML.
func TestClientInputIsClippedAndEscaped(t *testing.T) {
	h := NewHandler(options(&fake{}))
	long := strings.Repeat("<script>", 2000)
	for _, path := range []string{"/" + long, "/v1/submissions/status/" + long, "/v1/" + long} {
		resp, body := ask(t, h, "GET", path, "")
		if len(body) > 1000 || strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") ||
			resp.Header.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%d bytes, %v", len(body), resp.Header)
		}
	}
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", base+"/create", nil)
	r.Method = "<B>"
	if h.ServeHTTP(w, r); w.Code != 405 || strings.Contains(w.Body.String(), "<B>") {
		t.Errorf("unescaped client input: %s", w.Body)
	}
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
		if resp.StatusCode != 200 || !strings.HasPrefix(text, c.first) || !strings.HasSuffix(text, " "+leader) ||
			!strings.Contains(body, `"success" : false`) || !strings.Contains(body, `"action" : "`+c.action+`"`) {
			t.Errorf("%s: %d %s", c.path, resp.StatusCode, body)
		}
		if strings.Contains(body, "driverState") || (c.path == "create" && strings.Contains(body, "submissionId")) {
			t.Errorf("%s: %s", c.path, body)
		}
	}
}

func TestS14_StatusWithoutALeaderNamesNoSubmission(t *testing.T) {
	resp, body := ask(t, NewHandler(options(&fake{err: &NotAliveError{State: "STANDBY"}})), "GET", base+"/status/d", "")
	if resp.StatusCode != 503 || strings.Contains(body, "submissionId") {
		t.Errorf("%d %s", resp.StatusCode, body)
	}
}

func TestG73_StandbysAreNotReady(t *testing.T) {
	h := NewHandler(options(&fake{err: &NotAliveError{State: "STANDBY", Leader: "The leader is spark://b:7077."}}))
	resp, body := ask(t, h, "GET", base+"/readyz", "")
	if resp.StatusCode != 503 || message(t, body) != "Master is not ready. The leader is spark://b:7077." ||
		!strings.Contains(body, `"ErrorResponse"`) {
		t.Errorf("%d %s", resp.StatusCode, body)
	}
	h = NewHandler(options(&fake{err: errors.New("no lease")}))
	if resp, body := ask(t, h, "GET", base+"/readyz", ""); resp.StatusCode != 503 ||
		message(t, body) != "Master is not ready." {
		t.Errorf("%d %s", resp.StatusCode, body)
	}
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
		if resp.StatusCode != c.status || resp.Header.Get("Content-Type") != c.typ || strings.Contains(body, "secret") {
			t.Errorf("%s: %d %s %s", c.path, resp.StatusCode, resp.Header.Get("Content-Type"), body)
		}
	}
	h = NewHandler(options(&fake{err: &InvalidError{Reason: "too large."}}))
	if resp, body := ask(t, h, "POST", base+"/create", minimal); resp.StatusCode != 400 ||
		!strings.Contains(body, "too large.") {
		t.Errorf("invalid: %d %s", resp.StatusCode, body)
	}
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
			if w.Code != http.StatusForbidden || len(f.calls) > 0 {
				t.Errorf("%s with %s: %d %s, calls %q", call, head, w.Code, w.Body, f.calls)
			}
		}
		r := httptest.NewRequest("GET", base+"/status/driver-1", nil)
		r.Header.Set(head[0], head[1])
		w := httptest.NewRecorder()
		NewHandler(options(&fake{})).ServeHTTP(w, r)
		if w.Code != http.StatusOK {
			t.Errorf("status with %s: %d", head, w.Code)
		}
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
	if _, body := ask(t, h, "POST", base+"/create", minimal); body != want {
		t.Errorf("%s", body)
	}
	if _, body := ask(t, h, "GET", base+"/status/d", ""); message(t,
		body) != "Exception from the cluster:\njava.io.IOException: gone" ||
		!strings.Contains(body, `"success" : true`) {
		t.Errorf("%s", body)
	}
}

func TestUnknownFields(t *testing.T) {
	f := &fake{submit: Submitted{ID: "d", Success: true}}
	body := strings.Replace(minimal, "{", `{"zeta":1,"alpha":{"x":[]},"message":"m",`, 1)
	_, got := ask(t, NewHandler(options(f)), "POST", base+"/create", body)
	if !strings.Contains(got, `  "unknownFields" : [ "zeta", "alpha" ]`) {
		t.Errorf("%s", got)
	}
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
		if w.Code != http.StatusRequestEntityTooLarge || src.read > 200_000 || (announced > 0 && src.read > 0) {
			t.Errorf("announced %d: %d, %d bytes read", announced, w.Code, src.read)
		}
	}
	exact := minimal + strings.Repeat(" ", 100_000-len(minimal))
	if resp, body := ask(t, h, "POST", base+"/create", exact); resp.StatusCode != 200 {
		t.Errorf("%d bytes: %d %s", len(exact), resp.StatusCode, body)
	}
	if h.bodies.Used() != 0 {
		t.Errorf("%d bytes of the budget leaked", h.bodies.Used())
	}
}

var largeBody = minimal + strings.Repeat(" ", 4*firstBodyBytes)

func TestStalledBodyGivesWayToAnotherAddress(t *testing.T) {
	h := NewHandler(options(&fake{submit: Submitted{ID: "d", Success: true}}))
	const held = 15 * firstBodyBytes // by a buffer that has doubled four times
	h.bodies = limit.NewPool(held, 0)
	server := httptest.NewServer(h)
	defer server.Close()
	stalled, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer stalled.Close()
	deadline := time.Now().Add(time.Minute)
	_ = stalled.SetDeadline(deadline)
	fmt.Fprintf(stalled, "POST %s/create HTTP/1.1\r\nHost: m\r\nContent-Length: %d\r\n\r\n%s",
		base, 1<<20, make([]byte, 9*firstBodyBytes))
	for h.bodies.Used() < held && time.Now().Before(deadline) {
		time.Sleep(time.Millisecond)
	}
	if resp, body := ask(t, h, "POST", base+"/create", largeBody); resp.StatusCode != 200 {
		t.Errorf("another address: %d %s", resp.StatusCode, body)
	}
	if line, err := bufio.NewReader(stalled).ReadString('\n'); !strings.Contains(line, " 503 ") {
		t.Errorf("response to the stalled request: %q, %v", line, err)
	}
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
	if code := send("192.0.2.1", minimal+strings.Repeat(" ", DefaultBodyBytes-len(minimal))); code != 200 {
		t.Errorf("the largest body: %d", code)
	}
	held := h.bodies.Reserve("192.0.2.1", limit.Pinned, nil)
	if !held.Grow(maxBodiesPerIP) {
		t.Fatal("the address's quota is not free")
	}
	if code := send("192.0.2.1", largeBody); code != http.StatusServiceUnavailable {
		t.Errorf("beyond its quota: %d", code)
	}
	if code := send("192.0.2.2", largeBody); code != 200 {
		t.Errorf("another address: %d", code)
	}
	if code := send("192.0.2.1", minimal); code != 200 {
		t.Errorf("an ordinary body: %d", code)
	}
	if held.Release(); h.bodies.Used() > 0 {
		t.Errorf("%d bytes are still counted", h.bodies.Used())
	}
}

func TestTruncatedBody(t *testing.T) {
	h := NewHandler(options(&fake{}))
	r := httptest.NewRequest("POST", base+"/create",
		io.MultiReader(strings.NewReader(minimal), iotest.ErrReader(io.ErrUnexpectedEOF)))
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	if w.Code != 400 || h.bodies.Used() != 0 {
		t.Errorf("%d, %d bytes held", w.Code, h.bodies.Used())
	}
}

// A panic fails one request and reveals no details to the client.
func TestPanicIsRecovered(t *testing.T) {
	opts := options(nil)
	opts.Backend = nilBackend{}
	resp, body := ask(t, NewHandler(opts), "POST", base+"/killall", "")
	if resp.StatusCode != 500 || strings.Contains(body, "nil pointer") {
		t.Errorf("%d %s", resp.StatusCode, body)
	}
}

type nilBackend struct{ Backend }

func TestRequiredOptions(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("NewHandler did not panic without a Backend")
		}
	}()
	NewHandler(Options{})
}

func ExampleNotAliveError() {
	fmt.Println((&NotAliveError{State: "STANDBY", Leader: "The leader is spark://b:7077."}).message(opKill))
	// Output: Current state is not alive: STANDBY. Can only kill drivers in ALIVE state. The leader is spark://b:7077.
}
