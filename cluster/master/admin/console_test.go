package admin

import (
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/testing/capability"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/masterui"
)

// The size of the cluster for which the console has budgets.
const (
	largeWorkers   = 10_000
	largeApps      = 1_000
	largeExecutors = 50_000
	largeEvents    = 10_000
)

// largeConsole serves the console of a large cluster from a real Backend and state machine.
type largeConsole struct {
	Leader
	tb      testing.TB
	node    *fakeNode
	handler http.Handler
	events  []adminapi.Event
	skew    time.Duration // of the clock
	// The first application has a fifth of all executors.
	workers, apps, drivers []string
}

// Status builds its result from the state, like that of the leader service.
func (c *largeConsole) Status(context.Context) (leader.Status, error) {
	st := leader.Status{Leading: true, LastHeartbeats: map[string]time.Time{}}
	for w := range c.node.View().Workers {
		st.LastHeartbeats[w.ID] = time.Now()
	}
	return st, nil
}

func (c *largeConsole) All() []adminapi.Event { return c.events }

func newLargeConsole(tb testing.TB) *largeConsole {
	c := &largeConsole{tb: tb, node: newNode()}
	c.node.apply(tb, fsm.LeaderElected{Meta: recently(), NodeID: "n1", Settings: fsm.DefaultSettings()})
	c.addWorkers()
	c.addApps()
	c.addDrivers()
	for i := range largeEvents {
		c.events = append(c.events, adminapi.Event{
			Seq: uint64(i + 1), TimeMillis: recently().NowMillis, Kind: "worker", Subject: c.workers[i%500],
			Message: fmt.Sprint("worker lost after missing ", i%7, " heartbeats"),
		})
	}
	require.GreaterOrEqual(tb, c.node.View().Totals().ExecutorsLaunching, largeExecutors, "the cluster is too small")
	b := newBackend(c.node, leader.Status{})
	b.cfg.Leader, b.cfg.Now = c, func() time.Time { return time.Now().Add(c.skew) }
	usage := NewUsage(b)
	for age, sample := 24*time.Hour, usage.Current(); age > 0; age -= 10 * time.Second {
		sample.TimeMillis, sample.Cores.Booked = time.Now().Add(-age).UnixMilli(), rand.N(sample.Cores.Total)
		usage.hour.add(sample)
		usage.day.add(sample)
	}
	var lines strings.Builder
	for _, id := range c.workers {
		lines.WriteString(recently().Stamp + " [INFO]  raftmaster.leader: Registering worker: id=" + id + "\n")
	}
	log := lines.String()
	c.handler = masterui.NewHandler(masterui.Options{
		State: b, Details: b, Leadership: b, Operations: b, Usage: usage, Events: c, Log: hclog.NewNullLogger(),
		KillEnabled: true, DecommissionEnabled: true, Now: b.cfg.Now,
		OwnLog: func(_, length int64) adminapi.Log {
			return adminapi.Log{Text: log[max(0, len(log)-int(length)):], End: int64(len(log)), Size: int64(len(log))}
		},
	})
	return c
}

// recently returns a random time in the last hour. Random values keep gzip from doing unusually well.
func recently() fsm.Meta {
	at := time.Now().Add(-rand.N(time.Hour))
	return fsm.Meta{NowMillis: at.UnixMilli(), Stamp: at.Format("20060102150405")}
}

func (c *largeConsole) addWorkers() {
	for i := range largeWorkers {
		// A fifth of the workers, as many as the map shows singly, are in each zone.
		meta, host := recently(), fmt.Sprintf("ip-10-%d-%d-%d.zone%d.internal", rand.N(256), i/256, i%256, i%5)
		port := 32768 + rand.N(28000)
		c.workers = append(c.workers, fmt.Sprintf("worker-%s-%s-%d", meta.Stamp, host, port))
		c.node.apply(c.tb, fsm.RegisterWorker{
			Meta: meta, ID: c.workers[i], Host: host, Port: port, Address: fsm.Address{Host: host, Port: port},
			Cores: 16, MemoryMB: 65536, WireVersions: 0b10000, WebUIURL: "http://" + host + ":8081",
		})
	}
	for _, id := range c.workers[largeWorkers-100:] {
		c.node.apply(c.tb, fsm.RemoveWorker{Meta: recently(), ID: id, Reason: "no heartbeat for 60 s"})
	}
}

// addApps adds applications that have had failures. Every tenth one wants more memory than any worker has.
func (c *largeConsole) addApps() {
	placed := 0
	for i := range largeApps {
		executors, memoryMB := 45, 2048
		if i == 0 {
			executors = largeExecutors / 5
		} else if i%10 == 0 {
			executors, memoryMB = 0, 70000+i
		}
		id := c.node.apply(c.tb, fsm.RegisterApplication{
			Meta: recently(), Name: fmt.Sprintf("report %x", rand.Uint64()), User: fmt.Sprint("user", i%40),
			Driver: fsm.Address{Host: "driver", Port: 1 + i}, DefaultCores: 2 * max(executors, 1), Payload: []byte{1},
			WireVersions: 0b10000, DefaultProfile: fsm.Profile{Cores: new(2), MemoryMB: memoryMB},
		}).(fsm.RegisterApplicationResult).AppID
		c.apps = append(c.apps, id)
		place := func(n int) {
			plan := fsm.PlaceExecutors{Meta: recently()}
			for range n {
				worker := c.workers[placed%(largeWorkers-100)]
				plan.Placements = append(plan.Placements,
					fsm.Placement{AppID: id, WorkerID: worker, Cores: 2, MemoryMB: memoryMB})
				placed++
			}
			for chunk := range slices.Chunk(plan.Placements, 500) {
				c.node.apply(c.tb, fsm.PlaceExecutors{Meta: plan.Meta, Placements: chunk})
			}
		}
		place(executors)
		var failing []*fsm.Executor
		c.node.View().ExecutorsOfApp(id, appendTo(&failing, func(e *fsm.Executor) *fsm.Executor { return e }))
		failing = failing[:min(executors/10, 100)]
		for _, e := range failing {
			c.node.apply(c.tb, fsm.ExecutorChanged{
				Meta: recently(), AppID: id, ExecID: e.ID, WorkerID: e.WorkerID, State: fsm.ExecutorExited,
				ExitStatus: new(137), Message: new("Command exited with code 137"), WorkerStopping: true,
			})
		}
		place(len(failing))
	}
}

func (c *largeConsole) addDrivers() {
	for range 200 {
		c.drivers = append(c.drivers, c.node.apply(c.tb, fsm.SubmitDriver{
			Meta: recently(), Cores: 32, MemoryMB: 1024, MainClass: "com.example.Report", Payload: []byte{1},
		}).(fsm.SubmitDriverResult).ID)
	}
}

type consolePage struct{ name, path string }

// pages lists every page that is polled. Names with a hyphen are larger or costlier variants.
func (c *largeConsole) pages() []consolePage {
	return []consolePage{
		{"overview", "/"},
		{"overview-day", "/?span=24h"},
		{"apps", "/apps/"},
		{"app", "/app/?appId=" + c.apps[1]},
		{"app-huge", "/app/?appId=" + c.apps[0]},
		{"app-waiting", "/app/?appId=" + c.apps[10]},
		{"drivers", "/drivers/"},
		{"driver", "/driver/?id=" + c.drivers[0]},
		{"workers", "/workers/"},
		{"workers-sorted", "/workers/?sort=-host&page=100&limit=10000"},
		{"workers-fit", "/workers/?cores=2&memory_mb=1024"},
		{"map", "/workers/?view=map"},
		{"map-huge-app", "/workers/?view=map&app=" + c.apps[0]},
		{"map-ungrouped", "/workers/?view=map&q=zone0"},
		{"worker", "/worker/?id=" + c.workers[0]},
		{"search", "/search/?q=e"},
		{"masters", "/masters/"},
		{"events", "/events/"},
		{"logs", "/logs/"},
		{"environment", "/environment/"},
	}
}

// get returns a compressed response.
func (c *largeConsole) get(path, etag string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "http://localhost"+path, nil)
	r.RemoteAddr = "127.0.0.1:1"
	r.Header.Set("Accept-Encoding", "gzip")
	r.Header.Set("If-None-Match", etag)
	c.handler.ServeHTTP(w, r)
	assert.Contains(c.tb, []int{http.StatusOK, http.StatusNotModified}, w.Code, "status of %s", path)
	return w
}

func TestConsoleSizeBudgets(t *testing.T) {
	capability.NeedTime(t)
	const maxPageBytes, maxElements, maxAssetBytes = 40_000, 2_500, 30_000
	c, assets := newLargeConsole(t), map[string]int{}
	startTag, asset := regexp.MustCompile(`<[a-zA-Z]`), regexp.MustCompile(`/static/[^"]+`)
	drain := consolePage{"drain", "/action/drain?worker=" + strings.Join(c.workers[:50], "&worker=")}
	for _, p := range append(c.pages(), drain) {
		body := c.get(p.path, "").Body
		size := body.Len()
		unzipped, err := gzip.NewReader(body)
		require.NoError(t, err, p.name)
		page, err := io.ReadAll(unzipped)
		elements := len(startTag.FindAll(page, -1))
		t.Logf("%s: %d bytes, %d elements", p.name, size, elements)
		require.NoError(t, err, p.name)
		assert.LessOrEqual(t, size, maxPageBytes, p.name)
		assert.LessOrEqual(t, elements, maxElements, p.name)
		for _, path := range asset.FindAllString(string(page), -1) {
			assets[path] = c.get(path, "").Body.Len()
		}
	}
	total := 0
	for _, size := range assets {
		total += size
	}
	t.Logf("scripts and styles: %d bytes", total)
	assert.NotEmpty(t, assets)
	assert.LessOrEqual(t, total, maxAssetBytes)
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkConsolePages measures the worst case, a single tab: no request can use the work of an earlier one.
func BenchmarkConsolePages(b *testing.B) {
	c := newLargeConsole(b)
	for _, p := range c.pages() {
		b.Run(p.name, func(b *testing.B) {
			var wall, cpu []time.Duration
			c.get(p.path, "") // parses the template
			for b.Loop() {
				c.skew += 2 * time.Second // until the next poll
				start, startCPU := time.Now(), cpuTime(b)
				c.get(p.path, "")
				wall, cpu = append(wall, time.Since(start)), append(cpu, cpuTime(b)-startCPU)
			}
			for unit, times := range map[string][]time.Duration{"ms": wall, "cpu-ms": cpu} {
				slices.Sort(times)
				b.ReportMetric(times[len(times)/2].Seconds()*1000, "p50-"+unit)
				b.ReportMetric(times[(len(times)-1)*95/100].Seconds()*1000, "p95-"+unit)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkConsoleTabs polls from 50 tabs, spread evenly over the pages, without or with their variants.
// One iteration is one round of two seconds.
func BenchmarkConsoleTabs(b *testing.B) {
	c := newLargeConsole(b)
	plain := slices.DeleteFunc(c.pages(), func(p consolePage) bool { return strings.Contains(p.name, "-") })
	b.Run("plain", func(b *testing.B) { c.poll(b, plain) })
	b.Run("all", func(b *testing.B) { c.poll(b, c.pages()) })
}

func (c *largeConsole) poll(b *testing.B, pages []consolePage) {
	const tabs, interval = 50, 2 * time.Second
	etags := make([]string, tabs)
	liveHeap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc) / (1 << 20)
	}
	heap, start, startCPU := liveHeap(), time.Now(), cpuTime(b)
	var polls sync.WaitGroup
	for b.Loop() {
		for i := range tabs {
			polls.Go(func() { etags[i] = c.get(pages[i%len(pages)].path, etags[i]).Header().Get("ETag") })
			time.Sleep(interval / tabs)
		}
		polls.Wait()
	}
	b.ReportMetric(100*(cpuTime(b)-startCPU).Seconds()/time.Since(start).Seconds(), "%core")
	b.ReportMetric(liveHeap()-heap, "live-MiB")
	b.ReportMetric(0, "ns/op")
	runtime.KeepAlive(c)
}
