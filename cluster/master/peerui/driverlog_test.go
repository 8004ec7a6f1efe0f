package peerui

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/master/leader"
	"raftmaster/transport/adminapi"
)

const (
	launch     = "Launch Command: \"java\" \"Main\"\n========================================\n\n"
	noVM       = "Error occurred during initialization of VM"
	javaFails  = launch + "Exception in thread \"main\" a.Wrapper\nCaused by: a.E: no rows\n"
	scriptExit = launch + "Caused by: org.apache.spark.SparkUserAppException: User application exited with 1\n"
)

// serveLogs serves the logs of a driver as a worker's /log/ does. starts is "" for Spark's worker.
func serveLogs(t *testing.T, stderr, stdout, starts string) string {
	t.Helper()
	server := httptest.NewServer(logHandler(stderr, stdout, starts))
	t.Cleanup(server.Close)
	return server.URL
}

func logHandler(stderr, stdout, starts string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		text := map[string]string{"stderr": stderr, "stdout": stdout}[q.Get("logType")]
		length, _ := strconv.Atoi(q.Get("byteLength"))
		start, err := strconv.Atoi(q.Get("offset"))
		if err != nil {
			start = max(0, len(text)-length)
		}
		end := min(start+length, len(text))
		w.Header().Set(adminapi.DriverStartsHeader, starts)
		fmt.Fprintf(w, "==== Bytes %d-%d of %d of log ====\n%s", start, end, len(text), text[start:end])
	}
}

func TestDriverFailure(t *testing.T) {
	pages, _ := newTestPages(t)
	for _, c := range []struct{ stderr, stdout, want string }{
		{javaFails, "Error: only printed\n", "a.E: no rows"},
		{scriptExit, "no input\n", "script exited with status 1: no input"},
		{launch, noVM + "\nsmall heap\n", noVM + ": small heap"},
		{launch, "rows\n", ""},
	} {
		fetch := func(ui leader.WebUI, done func(string)) { pages.DriverFailure(ui, "d", done) }
		assert.Equal(t, c.want, fetchRelease(t, fetch, serveLogs(t, c.stderr, c.stdout, "")))
	}
}

func TestDriverRestarts(t *testing.T) {
	pages, _ := newTestPages(t)
	chatter := strings.Repeat("a line of the driver's log\n", logPart/20)
	for name, c := range map[string]struct {
		stderr, starts string
		count          int
		cause          string
	}{
		"first run":         {launch + chatter, "", 0, ""},
		"Spark's worker":    {scriptExit + chatter + javaFails + launch, "", 2, "a.E: no rows"},
		"raftmaster worker": {javaFails + launch, "6", 5, "a.E: no rows"},
	} {
		ui := localUI(serveLogs(t, c.stderr, "", c.starts))
		var known leader.Restarts
		cause := ""
		for range 3 {
			got := make(chan leader.Restarts)
			pages.DriverRestarts(ui, "d", known, func(r leader.Restarts) { got <- r })
			known = <-got
			if known.Cause != "" {
				cause = known.Cause
			}
		}
		assert.Equal(t, c.count, known.Count, name)
		assert.Equal(t, c.cause, cause, name)
	}
}

func TestKnownRestartsAreNotCountedAgain(t *testing.T) {
	pages, _ := newTestPages(t)
	ui := localUI(serveLogs(t, strings.Repeat(javaFails, 3)+launch, "", ""))
	assert.Equal(t, 3, pages.countRestarts(ui, "d", leader.Restarts{Count: 3}).Count,
		"restarts after reading the log from its start")

	flaky := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("byteLength") == "1" {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintf(w, "==== Bytes 0-%d of %[1]d of log ====\n%s", len(launch), launch)
	}))
	defer flaky.Close()
	known := leader.Restarts{Count: 3}
	assert.Equal(t, known, pages.countRestarts(localUI(flaky.URL), "d", known), "after a failed request")
}

func TestProtectedLogIsNotQuotedInPublic(t *testing.T) {
	pages, _ := newTestPages(t)
	pages.client.AddPageTokens = func(h http.Header, _ string) error {
		h.Set("Authorization", "Bearer master")
		return nil
	}
	for _, c := range []struct {
		public       bool
		stderr, want string
	}{
		{true, javaFails, ""},
		{true, scriptExit, "script exited with status 1"},
		{false, scriptExit, "script exited with status 1: salaries"},
	} {
		logs := logHandler(c.stderr, "salaries\n", "")
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") == "" {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			logs(w, r)
		}))
		t.Cleanup(server.Close)
		pages.Public = func() bool { return c.public }
		fetch := func(ui leader.WebUI, done func(string)) { pages.DriverFailure(ui, "d", done) }
		assert.Equal(t, c.want, fetchRelease(t, fetch, server.URL), "public=%t", c.public)
	}
}
