package masterui

import (
	"archive/zip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
)

// DebugPart is one part of a support bundle, served as GET /v1/debug/NAME.
type DebugPart struct {
	Name        string
	ContentType string
	// Write produces the part, with secrets already redacted. It should stop when w returns ErrDebugFull.
	Write func(ctx context.Context, w io.Writer) error
}

// profileType is the content type of the parts that go tool pprof reads.
const profileType = "application/octet-stream"

// ErrDebugFull is returned to DebugPart.Write once the part has reached adminapi.MaxDebugBytes.
var ErrDebugFull = errors.New("debug part reached its size limit")

// debugRoutes serves the parts one at a time, and to operators only: profiles cost CPU, and the configuration and the
// log are not meant for readers.
func (h *Handler) debugRoutes() {
	h.get("/v1/debug", h.operatorsOnly(h.value(func() any {
		out := adminapi.DebugPartsResponse{Node: h.opts.State.Brief().Address, Parts: []adminapi.DebugPartInfo{}}
		for _, p := range h.opts.Debug {
			out.Parts = append(out.Parts, adminapi.DebugPartInfo{Name: p.Name, ContentType: p.ContentType})
		}
		return out
	})))
	limiter := uibase.NewConcurrencyLimiter(1, 1)
	h.get("/v1/debug/{name}", h.operatorsOnly(limiter.Wrap(0, h.serveDebugPart, h.serveBusy)))
	h.actions["debug"] = action{check: h.checkAction, download: limiter.Wrap(0, h.serveDebugBundle, h.serveBusy)}
	// A CPU profile takes seconds, so it is not in the console's download and does not hold the slot of the other parts.
	if h.opts.CPUProfile != nil {
		h.get("/v1/debug/cpu", h.operatorsOnly(h.serveCPUProfile))
	}
}

func (h *Handler) serveCPUProfile(w http.ResponseWriter, r *http.Request) {
	millis := adminapi.DefaultCPUProfileMillis
	if text := r.URL.Query().Get("for_millis"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > adminapi.MaxCPUProfileMillis {
			h.writeError(w, r, adminapi.Errorf(adminapi.CodeBadRequest, "for_millis must be a number from 1 to %d",
				adminapi.MaxCPUProfileMillis))
			return
		}
		millis = n
	}
	h.sendDebugPart(w, r, DebugPart{"cpu", profileType, func(ctx context.Context, w io.Writer) error {
		return h.opts.CPUProfile(ctx, w, time.Duration(millis)*time.Millisecond)
	}})
}

// serveDebugBundle sends this master's status, events and debug parts as a zip archive. A part that fails ends with its
// error, because the others are needed most when something is broken.
func (h *Handler) serveDebugBundle(w http.ResponseWriter, r *http.Request) {
	h.record(r, Action{Operation: "debug"})
	status := DebugPart{"status", jsonType, func(_ context.Context, w io.Writer) error {
		events := h.opts.Events.All()
		return json.NewEncoder(w).Encode(map[string]any{"status": h.opts.State.Status(), "events": events})
	}}
	w.Header().Set("Content-Disposition", `attachment; filename="raftmaster-debug.zip"`)
	uibase.Stream(w, r, h.opts.Log, "application/zip", func(w io.Writer) error {
		archive := zip.NewWriter(w)
		for _, p := range append([]DebugPart{status}, h.opts.Debug...) {
			name := p.Name + extension(p.ContentType)
			file, err := archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: h.opts.Now()})
			if err != nil {
				return err
			}
			if err := p.Write(r.Context(), file); err != nil {
				fmt.Fprintln(file, "\nerror:", err) // Close reports a failed write
			}
		}
		return archive.Close()
	})
}

// extension returns the end of the file name for a debug part.
func extension(contentType string) string {
	switch contentType {
	case jsonType:
		return ".json"
	case profileType:
		return ".pb.gz"
	}
	return ".txt"
}

func (h *Handler) serveDebugPart(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	i := slices.IndexFunc(h.opts.Debug, func(p DebugPart) bool { return p.Name == name })
	if i < 0 {
		h.writeError(w, r, adminapi.Errorf(adminapi.CodeNotFound, "unknown debug part %q; see /v1/debug", name))
		return
	}
	h.sendDebugPart(w, r, h.opts.Debug[i])
}

func (h *Handler) sendDebugPart(w http.ResponseWriter, r *http.Request, part DebugPart) {
	h.opts.Log.Info("debug part requested", "part", part.Name, "remote", r.RemoteAddr, "actor", actor(r))
	var out boundedBuffer
	if err := part.Write(r.Context(), &out); err != nil && !errors.Is(err, ErrDebugFull) {
		h.writeError(w, r, err)
		return
	}
	if out.truncated {
		w.Header().Set(adminapi.HeaderTruncated, "true")
	}
	uibase.WriteBody(w, r, http.StatusOK, part.ContentType, out.data)
}

// boundedBuffer keeps the first adminapi.MaxDebugBytes bytes written to it.
type boundedBuffer struct {
	data      []byte
	truncated bool
}

func (b *boundedBuffer) Write(p []byte) (int, error) {
	n := min(len(p), adminapi.MaxDebugBytes-len(b.data))
	b.data = append(b.data, p[:n]...)
	if n < len(p) {
		b.truncated = true
		return n, ErrDebugFull
	}
	return n, nil
}
