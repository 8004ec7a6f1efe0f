package diagnostics

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"strings"
	"time"

	"raftmaster/cluster/master/node"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
	"raftmaster/transport/web/masterui"
)

const (
	textType   = "text/plain;charset=utf-8"
	jsonType   = "application/json;charset=utf-8"
	binaryType = "application/octet-stream"
)

// Sources holds what a debug bundle describes. All fields are required.
type Sources struct {
	Environment Environment
	Log         *LogRing
	NodeStatus  func() node.Status
	// Version is raftmaster's release, and Started the time at which this master started.
	Version string
	Started time.Time
}

// DebugParts returns the parts that a master serves under /v1/debug. Both `raftctl debug` and the console's download
// are archives of these.
func DebugParts(s Sources) []masterui.DebugPart {
	return []masterui.DebugPart{
		s.jsonPart("config", func() (any, error) { return s.Environment.debugConfig(), nil }),
		s.jsonPart("disk", func() (any, error) { return listDataDir(s.Environment.Config.DataDir) }),
		{Name: "goroutines", ContentType: textType, Write: writeGoroutines},
		{Name: "heap", ContentType: binaryType, Write: writeHeap},
		{Name: "log", ContentType: textType, Write: s.writeLog},
		s.jsonPart("process", func() (any, error) { return s.processInfo(), nil }),
		s.jsonPart("raft", func() (any, error) { return s.NodeStatus(), nil }),
	}
}

func (s Sources) jsonPart(name string, get func() (any, error)) masterui.DebugPart {
	write := func(_ context.Context, w io.Writer) error {
		value, err := get()
		if err != nil {
			return err
		}
		var b strings.Builder
		enc := json.NewEncoder(&b)
		enc.SetEscapeHTML(false)
		enc.SetIndent("", "  ")
		if err := enc.Encode(value); err != nil {
			return err
		}
		return s.writeRedacted(w, b.String())
	}
	return masterui.DebugPart{Name: name, ContentType: jsonType, Write: write}
}

func (s Sources) writeRedacted(w io.Writer, text string) error {
	_, err := io.WriteString(w, s.Environment.Redactor.Text(text))
	return err
}

func (s Sources) writeLog(_ context.Context, w io.Writer) error {
	text, ok := s.Log.text()
	if !ok {
		return errors.New("this process does not retain its log")
	}
	return s.writeRedacted(w, text)
}

func writeGoroutines(_ context.Context, w io.Writer) error {
	return pprof.Lookup("goroutine").WriteTo(w, 2)
}

func writeHeap(_ context.Context, w io.Writer) error { return pprof.WriteHeapProfile(w) }

// CPUProfile implements masterui.Options.CPUProfile. A process can take only one profile at a time.
func CPUProfile(ctx context.Context, w io.Writer, length time.Duration) error {
	if err := pprof.StartCPUProfile(w); err != nil { // This is its only error.
		return adminapi.Errorf(adminapi.CodeRefused, "a CPU profile of this master is already running; retry in %d s",
			adminapi.MaxCPUProfileMillis/1000)
	}
	defer pprof.StopCPUProfile()
	if !wait.Sleep(ctx, length) {
		return ctx.Err()
	}
	return nil
}

// processInfo describes the process, its build and its machine.
func (s Sources) processInfo() map[string]any {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	host, err := os.Hostname()
	if err != nil {
		host = "unknown: " + err.Error()
	}
	zone, offset := time.Now().Zone()
	out := map[string]any{
		"version":              s.Version,
		"go":                   runtime.Version(),
		"os":                   runtime.GOOS,
		"arch":                 runtime.GOARCH,
		"hostname":             host,
		"pid":                  os.Getpid(),
		"cpus":                 runtime.NumCPU(),
		"gomaxprocs":           runtime.GOMAXPROCS(0),
		"goroutines":           runtime.NumGoroutine(),
		"started_millis":       s.Started.UnixMilli(),
		"now_millis":           time.Now().UnixMilli(),
		"time_zone":            zone,
		"utc_offset_seconds":   offset,
		"heap_alloc_bytes":     m.HeapAlloc,
		"heap_sys_bytes":       m.HeapSys,
		"sys_bytes":            m.Sys,
		"gc_cycles":            m.NumGC,
		"gc_pause_total_nanos": m.PauseTotalNs,
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		out["build"] = strings.Split(strings.TrimSpace(info.String()), "\n") // modules and build settings
	}
	return out
}
