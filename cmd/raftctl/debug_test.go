package main

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/node"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/cmd/raftctl/internal/debug"
	"raftmaster/transport/adminapi"
)

// secret is part of every secret that these tests plant.
const secret = "PLANTED-SECRET-4711"

// readBundle returns the files of a bundle by their path below the top directory, and its manifest. It fails the test
// if a file contains a secret or invalid JSON.
func readBundle(t *testing.T, file string) (files map[string]string, m debug.Manifest) {
	t.Helper()
	gunzip := func(data string) io.Reader {
		r, err := gzip.NewReader(strings.NewReader(data))
		require.NoError(t, err)
		return r
	}
	readAll := func(r io.Reader) string {
		data, err := io.ReadAll(r)
		require.NoError(t, err)
		return string(data)
	}
	checkPrivate(t, file)
	files = map[string]string{}
	for archive := tar.NewReader(gunzip(readFile(t, file))); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			require.NoError(t, json.Unmarshal([]byte(files["manifest.json"]), &m))
			return files, m
		}
		require.NoError(t, err)
		assert.EqualValues(t, 0o600, h.Mode, "mode of %s", h.Name)
		assert.True(t, filepath.IsLocal(h.Name), "%s is not a local path", h.Name)
		_, name, _ := strings.Cut(h.Name, "/")
		text := readAll(archive)
		if files[name] = text; strings.HasSuffix(name, ".gz") {
			text = readAll(gunzip(text))
		}
		if i := strings.Index(text, secret); i >= 0 {
			t.Errorf("%s contains a secret after %q", name, text[max(0, i-80):i])
		}
		if strings.HasSuffix(name, ".json") && !json.Valid([]byte(text)) {
			t.Errorf("%s is not valid JSON", name)
		}
	}
}

func TestDebugBundle(t *testing.T) {
	t.Setenv("SPARK_LOCAL_PASSWORD", secret+"-env")
	tokens := writeFile(t, "tokens", "oncall operate "+secret+"-operate\nboard read "+secret+"-read\n")
	c := startCluster(t, 3, func(cfg *config.Config) {
		cfg.AdminTokenFile = tokens
		cfg.Properties = map[string]string{
			"spark.ssl.keyPassword": secret, "spark.hadoop.fs.s3a.secret.key": secret, "spark.master.rest.port": "6066",
			"spark.jars": "https://u:" + secret + "@h/a.jar", "spark.driver.extraJavaOptions": "-Da.token=" + secret,
		}
	})
	for _, m := range c.Masters {
		m.Logger.Warn("marker", "password", secret, "url", "https://x:"+secret+"@h/", "plain", "kept")
		m.Logger.Debug("below the level")
	}
	file := filepath.Join(t.TempDir(), "all.tar.gz")
	// These masters share one process, which can take only one CPU profile at a time.
	c.setenv("RAFTCTL_TOKEN", secret+"-operate").run("debug --cpu-profile 0 -o", file).
		ok("wrote "+file, "STANDBY", "review it")
	files, manifest := readBundle(t, file)
	require.Equal(t, 1, manifest.Format, "manifest")
	require.NotNil(t, manifest.Leader)
	require.Len(t, manifest.Masters, 3)
	for _, m := range manifest.Masters {
		assert.Len(t, m.Parts, 13, "master %s", m.Node)
		assert.Empty(t, m.Missing, "master %s", m.Node)
		assert.NotEmpty(t, m.StateDigest, "master %s", m.Node)
		assert.LessOrEqual(t, max(m.ClockOffsetMillis, -m.ClockOffsetMillis), m.RoundTripMillis+2,
			"clock offset of %s", m.Node)
		want := map[string]string{
			"config": `"name": "--rest-port, spark.master.rest.port"`, "log": "marker: password=*********(redacted)",
			"goroutines": "goroutine ",
			"disk":       "raft.db", "process": "gomaxprocs", "metrics": "raftmaster_term",
			"log-level": `"level": "info"`,
		}
		for _, p := range m.Parts {
			text := files[p.File]
			assert.NotEmpty(t, text, p.File)
			assert.Len(t, text, p.Bytes, p.File)
			assert.False(t, p.Truncated, "%s is truncated", p.File)
			assert.Contains(t, text, want[p.Name], p.File)
			if p.Name == "log" {
				assert.NotContains(t, text, "below the level", p.File)
				assert.Contains(t, text, "plain=kept", p.File)
			}
		}
	}

	// With two masters down and a read-only token, the bundle has the remaining parts.
	c.Masters[0].Kill()
	c.Masters[1].Kill()
	reader := c.setenv("RAFTCTL_TOKEN", secret+"-read")
	reader.await("leader", ctl.ExitNoLeader)
	file = filepath.Join(t.TempDir(), "partial.tar.gz")
	reader.run("debug -o json --file", file).expect(ctl.ExitUnhealthy, `"leader": null`, "incomplete",
		"a token with the role operate")
	_, manifest = readBundle(t, file)
	m := manifest.Masters
	assert.NotEmpty(t, m[0].Error)
	assert.NotEmpty(t, m[1].Error)
	assert.Empty(t, m[2].Error)
	assert.Len(t, m[2].Missing, 8)
	assert.Len(t, m[2].Parts, 6)
}

func TestDebugTakesCPUProfile(t *testing.T) {
	c := startCluster(t, 1)
	file := filepath.Join(t.TempDir(), "cpu.tar.gz")
	c.run("debug --cpu-profile 50ms -o", file).ok()
	files, manifest := readBundle(t, file)
	p := manifest.Masters[0].Parts[0]
	assert.Regexp(t, `/cpu\.pb\.gz$`, p.File)
	assert.NotEmpty(t, files[p.File])

	require.NoError(t, pprof.StartCPUProfile(io.Discard))
	defer pprof.StopCPUProfile()
	c.run("debug --file", file+".2").expect(ctl.ExitUnhealthy, "a CPU profile of this master is already running")
	_, manifest = readBundle(t, file+".2")
	assert.Len(t, manifest.Masters[0].Missing, 1, "only the CPU profile should be missing")
}

func TestDebugProfilesAllMastersAtOnce(t *testing.T) {
	t.Parallel()
	c, _ := newFakeCluster(t)
	var asked sync.WaitGroup
	var endpoints []string
	for _, m := range c {
		asked.Add(1)
		endpoints = append(endpoints, serve(t, nil, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/v1/debug/cpu" {
				m.server.Config.Handler.ServeHTTP(w, r)
				return
			}
			asked.Done()
			asked.Wait() // No master responds before all have been asked.
			assert.NoError(t, gzip.NewWriter(w).Close())
		}))
	}
	file := filepath.Join(t.TempDir(), "all.tar.gz")
	at(t, endpoints...).run("debug -o", file)
	_, manifest := readBundle(t, file)
	for i := range c {
		m := manifest.Masters[i]
		assert.Equal(t, "cpu", m.Parts[0].Name, "%s has no CPU profile: %+v", m.Node, m.Missing)
	}
}

func TestDebugRedactsAndReportsMissingParts(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	c[0].status.Alarms = []adminapi.Alarm{{Text: "certificate: password=" + secret}}
	c[0].events = []adminapi.Event{{
		Seq: 1, Message: "--conf spark.x.secret=" + secret, Reason: "https://u:" + secret + "@h",
	}}
	// This proxy adds an oversized, unredacted log to the first master.
	proxy := serve(t, nil, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/debug/log" {
			fmt.Fprint(w, "token "+secret+"-mine\n", strings.Repeat(" ", adminapi.MaxDebugBytes))
			return
		}
		c[0].server.Config.Handler.ServeHTTP(w, r)
	})
	file := filepath.Join(t.TempDir(), "b.tgz")
	at(t, proxy).setenv("RAFTCTL_TOKEN", secret+"-mine").run("debug -o",
		file).expect(ctl.ExitUnhealthy, "incomplete", "config, disk")
	files, manifest := readBundle(t, file)
	for _, p := range manifest.Masters[0].Parts {
		assert.Equal(t, p.Name == "log", p.Truncated, "part %+v: only the log should be truncated", p)
	}
	assert.Contains(t, files["masters/a_7077/status.json"], "certificate: password=*********(redacted)",
		"status lacks the redacted alarm")

	s.run("debug --file", file).expect(ctl.ExitUsage, "already exists")
	s.run("debug --file", file+".d/no/dir").expect(ctl.ExitError, "write bundle")
	at(t, deadEndpoint).run("debug --file", file+".none").expect(ctl.ExitError, "no master responded")
	assert.NoFileExists(t, file+".none", "an empty bundle was written")
}

func TestLogLevel(t *testing.T) {
	t.Parallel()
	c, _ := newFakeCluster(t)
	s := at(t, c[1].url, c[1].alias(t)) // the others are discovered
	s.run("log-level").ok("a:7077 info", "b:7077 info", "c:7077 info")
	s.run("log-level DEBUG --for 10m --dry-run").ok("nothing was changed")
	s.run("log-level debug --for 10m --node c:7077").ok("c:7077 debug info info to info at")
	s.run("log-level --node c -o json").ok(`"reverts_to": "info"`, `"until_millis"`, `"endpoint"`).lacks("a:7077")
	s.run("log-level warn").ok("c:7077 warn debug")
	const warn = "{Level:warn ForMillis:0 DryRun:false}"
	c[0].expectChanges(t, warn)
	c[1].expectChanges(t, warn)
	c[2].expectChanges(t, "{Level:debug ForMillis:600000 DryRun:false}", warn)
	s.run("log-level info --node unknown").expect(ctl.ExitUsage, "no reachable master matches")
	at(t, c[1].url, deadEndpoint).run("log-level info").expect(ctl.ExitUnhealthy, "1 of 4 endpoints failed", "refused")
}

func TestEventsAreMergedByTime(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	shared := adminapi.Event{Seq: 2, TimeMillis: 3000, Kind: "app", Subject: "app-1", Message: "third", Reason: "why"}
	c[0].events = []adminapi.Event{{Seq: 1, TimeMillis: 1000, Node: "a:7077", Message: "first"}, shared}
	c[1].events = []adminapi.Event{{Seq: 1, TimeMillis: 2000, Message: "second", Actor: "ops"}, shared}
	r := s.run("events").ok()
	assert.Regexp(t, `(?s)first .on a:7077.*second by ops.*third \(why\)`, r.stdout,
		"events are not in order of time")
	assert.Equal(t, 1, strings.Count(r.stdout, "third"), "repeated events: %v", r)
	for flags, want := range map[string]string{
		"--kind app,worker": "third", "--subject pp-1": "third", "--actor ops": "second",
		"--until 1970-01-01T00:00:02Z": "first", "--since 1970-01-01T00:00:03Z": "third",
	} {
		got := decode[adminapi.EventsResponse](s.run("events -o json " + flags).ok()).Events
		require.Len(t, got, 1, flags)
		assert.Equal(t, want, got[0].Message, flags)
	}
	s.run("events --kind bogus").expect(ctl.ExitUsage, "operator, client")
	s.run("events --since soon").expect(ctl.ExitUsage, "invalid time")
	at(t, c[0].url, deadEndpoint).run("events").expect(ctl.ExitOK, "third", "are missing")
}

func TestEventsShowHostNames(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	const worker = "worker-20260102030405-192.0.2.77-7078"
	c[0].events = []adminapi.Event{
		{Seq: 1, Kind: "worker", Subject: worker, Message: "registered", Remote: "192.0.2.77"},
		{Seq: 2, Kind: "executor", Subject: "app-1/0", Message: "failed", Reason: "on " + worker + ": EXITED"},
	}
	s.run("events").expect(ctl.ExitOK, "w77.example.com ("+worker+")", "from w77.example.com (192.0.2.77)",
		"(on w77.example.com: EXITED)")
}

func TestFollowedEventsKeepNoOldHostName(t *testing.T) {
	t.Parallel()
	var requests atomic.Uint64
	c, _ := newFakeCluster(t)
	master := serve(t, nil, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/events" {
			c[0].server.Config.Handler.ServeHTTP(w, r)
			return
		}
		seq := requests.Add(1)
		response := adminapi.EventsResponse{Node: "a:7077"}
		if seq%2 == 1 { // an empty page ends each round
			response.Events = []adminapi.Event{{Seq: seq, Message: fmt.Sprint("event ", seq), Remote: "192.0.2.1"}}
		}
		if seq == 1 {
			response.HostNames = adminapi.HostNames{"192.0.2.1": "previous"}
		}
		assert.NoError(t, json.NewEncoder(w).Encode(response))
	})
	follow := at(t, master).start("events --follow")
	lineOf := func(message string) string {
		for follow.lines.Scan() {
			if strings.Contains(follow.lines.Text(), message) {
				return follow.lines.Text()
			}
		}
		require.FailNow(t, "the command stopped before "+message)
		return ""
	}
	assert.Contains(t, lineOf("event 1"), "previous")
	assert.NotContains(t, lineOf("event 3"), "previous")
}

func TestEventsTellTheNight(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	add := func(at time.Time, e adminapi.Event) {
		e.Seq = uint64(len(c[0].events) + 1)
		e.TimeMillis = at.UnixMilli()
		e.Failure = true
		c[0].events = append(c[0].events, e)
	}
	evening := time.Date(2026, 1, 1, 23, 0, 0, 0, time.Local)
	for i := range 2000 {
		add(evening, adminapi.Event{Kind: "worker", Subject: fmt.Sprint("w", i), Message: "lost", Reason: "silent"})
	}
	night := evening.Add(3 * time.Hour)
	add(night, adminapi.Event{Kind: "driver", Subject: "d", Message: "failed", Name: "export", User: "ann"})
	add(night, adminapi.Event{Kind: "diagnosis", Subject: "d", Diagnosis: "no such table"})
	const failure = `Friday 2026-01-02 .*\n02:00:00 +driver +d +failed: export .user ann.: no such table\n$`
	for flags, want := range map[string]string{
		"--failed":                 `^Thursday .*\n23:00:00 +worker +2,000 workers +lost .*silent.\n\n` + failure,
		"--limit 1":                "^" + failure,
		"--since 2026-01-02":       "^" + failure,
		"--since 2026-01-02T01:30": "^" + failure,
		"--since 02:00":            "^$",
	} {
		assert.Regexp(t, want, s.run("events "+flags).ok().stdout, flags)
	}
	s.run("events --limit 0").expect(ctl.ExitUsage, "positive")
}

// Each event is printed once, even with a history of several pages, two endpoints of one master, and a master without
// an endpoint.
func TestEventsFollow(t *testing.T) {
	t.Parallel()
	c, _ := newFakeCluster(t)
	const count = 2500
	for i := range count {
		c[1].events = append(c[1].events, adminapi.Event{
			Seq: uint64(i + 1), TimeMillis: int64(1000 + i), Node: "b:7077",
		})
	}
	c[2].events = []adminapi.Event{{Seq: 1, TimeMillis: 1, Node: "c:7077", Message: "oldest\x1b"}}
	follow := at(t, c[1].url, c[1].alias(t)).start("events --follow -o json")
	for _, want := range slices.Concat(c[2].events, c[1].events) {
		require.Equal(t, want, next[adminapi.Event](follow))
	}
	code, rest := follow.stop()
	assert.Equal(t, ctl.ExitOK, code)
	assert.Empty(t, rest)
	all := decode[adminapi.EventsResponse](at(t, c[1].url).run("events -o json").ok()).Events
	assert.Equal(t, count+1, len(all), "events printed")
}

func TestEventsFollowThroughFailover(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.await("health", ctl.ExitOK)
	old := c.Leader()
	follow := at(t, c.Standbys()[0].WebURL()).start("events --follow -o json")
	last := map[string]uint64{}
	await := func(want func(adminapi.Event) bool) {
		t.Helper()
		for found := false; !found; {
			e := next[adminapi.Event](follow)
			if e.Seq <= last[e.Node] {
				t.Errorf("event %d of %s follows %d", e.Seq, e.Node, last[e.Node])
			}
			last[e.Node], found = e.Seq, want(e)
		}
	}
	await(func(e adminapi.Event) bool { return e.Kind == node.EventLeader && e.Subject == old.String() })
	old.Kill()
	var lost, elected bool // in either order
	await(func(e adminapi.Event) bool {
		lost = lost || e.Kind == node.EventPeerLost && e.Node != old.String()
		elected = elected || e.Kind == node.EventLeader && e.Subject != old.String() && e.Reason != ""
		return lost && elected
	})
	old.Start()
	c.run("log-level debug --node", old.String()).ok()
	await(func(e adminapi.Event) bool {
		return e.Node == "" && e.Message == "log-level" && e.Actor == "local"
	})
	code, _ := follow.stop()
	assert.Equal(t, ctl.ExitOK, code, "exit code, stderr: %s", follow.stderr.String())
}
