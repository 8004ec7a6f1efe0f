package master

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"strings"
	"time"

	"raftmaster/transport/web/masterui"
)

const (
	// maxDebugFiles bounds the listing of the data directory, and diskTimeout the time it may take.
	maxDebugFiles = 1000
	diskTimeout   = 10 * time.Second

	textType = "text/plain;charset=utf-8"
)

// debugParts returns the diagnostics served under /v1/debug, with secrets redacted.
func (s *Server) debugParts() []masterui.DebugPart {
	jsonPart := func(name string, get func() (any, error)) masterui.DebugPart {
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
			_, err = io.WriteString(w, s.redactor.Text(b.String()))
			return err
		}
		return masterui.DebugPart{Name: name, ContentType: "application/json;charset=utf-8", Write: write}
	}
	return []masterui.DebugPart{
		jsonPart("config", func() (any, error) { return s.effectiveConfig(), nil }),
		jsonPart("disk", s.dataDirListing),
		{Name: "goroutines", ContentType: textType, Write: func(_ context.Context, w io.Writer) error {
			return pprof.Lookup("goroutine").WriteTo(w, 2)
		}},
		{Name: "heap", ContentType: "application/octet-stream", Write: func(_ context.Context, w io.Writer) error {
			return pprof.WriteHeapProfile(w)
		}},
		{Name: "log", ContentType: textType, Write: func(_ context.Context, w io.Writer) error {
			text, ok := s.logRing.text()
			if !ok {
				return errors.New("this process does not retain its log")
			}
			_, err := io.WriteString(w, s.redactor.Text(text))
			return err
		}},
		jsonPart("process", func() (any, error) { return s.processInfo(), nil }),
		jsonPart("raft", func() (any, error) { return s.node.Status(), nil }),
	}
}

// debugVariables holds the prefixes of the environment variables that affect a master.
var debugVariables = []string{"SPARK_", "RAFTMASTER_", "GOMAXPROCS", "GOMEMLIMIT", "GOGC", "GODEBUG", "TZ",
	"STATE_DIRECTORY"}

// effectiveConfig returns the configuration in use. For keys and tokens it holds only the file paths.
func (s *Server) effectiveConfig() map[string]any {
	e := s.environment(debugVariables)
	return map[string]any{
		"settings": e[0].Rows, "properties": e[1].Rows, "environment": e[2].Rows, "warnings": s.cfg.Warnings,
	}
}

// debugFile is one file of the data directory.
type debugFile struct {
	Path           string `json:"path"`
	Bytes          int64  `json:"bytes"`
	ModifiedMillis int64  `json:"modified_millis"`
	Mode           string `json:"mode"`
}

type debugDisk struct {
	DataDir string      `json:"data_dir"`
	Bytes   int64       `json:"bytes"`
	Files   []debugFile `json:"files"`
	// More means that Files is truncated.
	More bool `json:"more"`
	// Errors describes the files that could not be read.
	Errors []string `json:"errors"`
}

// dataDirListing lists the data directory. It times out, so that a hung disk does not block later debug requests.
func (s *Server) dataDirListing() (any, error) {
	listing := &debugDisk{DataDir: s.cfg.DataDir, Files: []debugFile{}, Errors: []string{}}
	var err error
	if !finishesWithin(diskTimeout, func() { err = fs.WalkDir(os.DirFS(listing.DataDir), ".", listing.add) }) {
		return nil, fmt.Errorf("list the data directory: timed out after %v", diskTimeout)
	}
	return listing, err
}

// add is an fs.WalkDirFunc. It skips files that disappear during the walk.
func (d *debugDisk) add(path string, entry fs.DirEntry, err error) error {
	var info fs.FileInfo
	if err == nil {
		info, err = entry.Info()
	}
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && info.IsDir():
	case len(d.Files)+len(d.Errors) >= maxDebugFiles:
		d.More = true
	case err != nil:
		d.Errors = append(d.Errors, err.Error())
	default:
		d.Files = append(d.Files, debugFile{path, info.Size(), info.ModTime().UnixMilli(), info.Mode().String()})
	}
	if err == nil && !info.IsDir() {
		d.Bytes += info.Size()
	}
	return nil
}

// processInfo describes the process, its build and its machine.
func (s *Server) processInfo() map[string]any {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	host, err := os.Hostname()
	if err != nil {
		host = "unknown: " + err.Error()
	}
	zone, offset := time.Now().Zone()
	out := map[string]any{
		"version": s.version, "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH, "hostname": host,
		"pid":  os.Getpid(),
		"cpus": runtime.NumCPU(), "gomaxprocs": runtime.GOMAXPROCS(0), "goroutines": runtime.NumGoroutine(),
		"started_millis": s.started.UnixMilli(), "now_millis": time.Now().UnixMilli(), "time_zone": zone,
		"utc_offset_seconds": offset,
		"heap_alloc_bytes":   m.HeapAlloc, "heap_sys_bytes": m.HeapSys, "sys_bytes": m.Sys, "gc_cycles": m.NumGC,
		"gc_pause_total_nanos": m.PauseTotalNs,
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		out["build"] = strings.Split(strings.TrimSpace(info.String()), "\n") // modules and build settings
	}
	return out
}
