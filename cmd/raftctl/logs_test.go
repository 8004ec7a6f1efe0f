package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/web/masterui"
	"raftmaster/transport/web/uiproxy"
)

func (*fakeMaster) FindLog(adminapi.LogQuery) (adminapi.Log, uiproxy.Peer, error) {
	return adminapi.Log{}, uiproxy.Peer{}, adminapi.Errorf(adminapi.CodeNotFound, "no log")
}

// fakeLog is the log of an executor of the application "etl", and the worker that serves it.
type fakeLog struct {
	masterui.Details
	url string

	mu             sync.Mutex
	text           string
	waiting, ended bool
}

func (l *fakeLog) edit(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

func (*fakeLog) Resolve(name string, _ ...string) (adminapi.Ref, error) {
	if strings.HasPrefix(name, "driver-") {
		return adminapi.Ref{Kind: adminapi.KindDriver, ID: name}, nil
	}
	if name != "etl" {
		return adminapi.Ref{}, adminapi.Errorf(adminapi.CodeNotFound, "unknown name")
	}
	return adminapi.Ref{Kind: adminapi.KindApp, ID: "app-1"}, nil
}

func (l *fakeLog) FindLog(q adminapi.LogQuery) (adminapi.Log, uiproxy.Peer, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting {
		return adminapi.Log{}, uiproxy.Peer{}, adminapi.Errorf(adminapi.CodeRefused, "no log yet")
	}
	id := cmp.Or(q.Executor, "4")
	return adminapi.Log{AppID: q.App, ExecutorID: id, Name: "executor " + id, State: "STATE", Ended: l.ended},
		uiproxy.Peer{URL: l.url, Host: "127.0.0.1", Source: "127.0.0.1"}, nil
}

func (l *fakeLog) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	q, text := r.URL.Query(), l.text
	if q.Get("logType") == "stdout" {
		text = "output of " + q.Get("executorId")
	}
	length, _ := strconv.Atoi(q.Get("byteLength"))
	start, err := strconv.Atoi(q.Get("offset"))
	if err != nil {
		start = len(text) - length
	}
	start = min(max(0, start), len(text))
	end := min(start+length, len(text))
	fmt.Fprintf(w, "==== Bytes %d-%d of %d of /work ====\n%s", start, end, len(text), text[start:end])
}

func newLogCluster(t *testing.T, text string) (*fakeLog, fakeCluster, shell) {
	l := &fakeLog{text: text}
	l.url = serve(t, nil, l.ServeHTTP)
	c, s := newFakeCluster(t, func(m *fakeMaster, o *masterui.Options) {
		l.Details, o.Details = m, l
		o.Peers = &uiproxy.Client{OnLoopback: true, Masters: func() []string { return nil }}
	})
	return l, c, s
}

func TestLogs(t *testing.T) {
	t.Parallel()
	var lines []string
	for i := range 30_000 { // three parts
		lines = append(lines, fmt.Sprintf("%d %s\n", i, strings.Repeat("é", 40)))
	}
	for _, lines := range [][]string{lines, append(lines[:3:3], "unfinished"), nil} {
		_, _, s := newLogCluster(t, strings.Join(lines, ""))
		for _, n := range []int{-1, 0, 1, 2, 20_000, 40_000} {
			want := lines
			if n >= 0 {
				want = lines[max(0, len(lines)-n):]
			}
			r := s.run("logs etl --tail", strconv.Itoa(n))
			about := fmt.Sprintf("--tail %d of %d lines; stderr: %s", n, len(lines), r.stderr)
			assert.Zero(t, r.code, about)
			assert.Equal(t, strings.Join(want, ""), r.stdout, about)
			assert.Equal(t, 1, strings.Count(r.stderr, "showing executor 4"), about)
		}
	}
}

func TestLogsFlags(t *testing.T) {
	t.Parallel()
	l, _, s := newLogCluster(t, "a\x1b[2J\tb\n")
	r := s.run("logs etl --executor 7 --stdout").ok()
	assert.Equal(t, "output of 7", r.stdout)
	assert.Empty(t, r.stderr)
	var part adminapi.Log
	require.NoError(t, json.Unmarshal([]byte(s.run("logs etl -o json").ok().stdout), &part))
	assert.Equal(t, l.text, part.Text)
	assert.Equal(t, "4", part.ExecutorID)
	s.term.OutTTY = true
	s.run("logs etl").ok("a␛[2J\tb\n")
	s.run("logs other").expect(ctl.ExitError, "unknown name")
	l.edit(func() { l.waiting = true })
	s.run("logs etl").expect(ctl.ExitError, "no log yet")
}

func TestLogsOfAPythonDriverPointToStdout(t *testing.T) {
	t.Parallel()
	_, c, s := newLogCluster(t, "at org.apache.spark\n")
	for _, m := range c {
		m.cluster.Drivers = []adminapi.Driver{
			{ID: "driver-py", MainClass: sparkmsg.InProcessSubmitClass}, {ID: "driver-jar", MainClass: "Main"},
		}
	}
	r := s.run("logs driver-py --tail 3").ok("traceback: raftctl logs driver-py --stdout")
	assert.Equal(t, "at org.apache.spark\n", r.stdout, "the hint belongs on stderr")
	s.run("logs driver-py --stdout").ok().lacks("traceback")
	s.run("logs driver-jar").ok().lacks("traceback")
}

// The command knows only the leader's endpoint.
func TestLogsFollowOutlastsTheLeaderAndEndsWithTheProcess(t *testing.T) {
	t.Parallel()
	l, c, _ := newLogCluster(t, "one\ntw")
	l.waiting = true
	var stdout, stderr strings.Builder
	locked := func(b *strings.Builder) writerFunc {
		return func(p []byte) { l.edit(func() { b.Write(p) }) }
	}
	await := func(b *strings.Builder, want string) {
		eventually.NoError(t, want, func() (err error) {
			l.edit(func() {
				if !strings.Contains(b.String(), want) {
					err = fmt.Errorf("got %q", b)
				}
			})
			return err
		})
	}
	done := make(chan ctl.ExitCode, 1)
	go func() { done <- at(t, c[0].url).exec(t.Context(), locked(&stdout), locked(&stderr), "logs etl -f") }()
	await(&stderr, "no log yet")
	l.edit(func() { l.waiting = false })
	await(&stdout, "one\ntw")
	c[0].server.Close()
	c.elect(1)
	l.edit(func() { l.text += "o\n" })
	await(&stdout, "two\n")
	l.edit(func() { l.text, l.ended = l.text+"last\n", true })
	assert.Zero(t, <-done, "exit code; stderr: %s", &stderr)
	assert.Equal(t, "one\ntwo\nlast\n", stdout.String())
	assert.Contains(t, stderr.String(), "executor 4 has ended")
}
