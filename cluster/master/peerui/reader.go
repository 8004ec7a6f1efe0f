package peerui

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"regexp"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/master/leader"
	"raftmaster/transport/limit"
	"raftmaster/transport/web/uiproxy"
)

const (
	// fetchTimeout bounds one request for a peer's web page.
	fetchTimeout = 2 * time.Second
	// maxPageHead bounds the bytes read to find the release, which is near the top of the page.
	maxPageHead = 256 << 10
	// maxWorkerPage bounds the bytes read to find a finished driver. That table is at the bottom, below up to 2000 rows
	// of about 1 KiB.
	maxWorkerPage = 4 << 20
	// maxPageFetches bounds the concurrent requests in each set of slots.
	maxPageFetches = 16
)

// workerVersion matches the release on a worker's page, a span of class "version" in the navigation bar
// (ui/UIUtils.scala).
var workerVersion = regexp.MustCompile(
	`<span class="version[^"]*"[^>]*>\s*([0-9]+\.[0-9]+\.[0-9]+[A-Za-z0-9.\-]*)\s*</span>`)

// anyWorkerID matches the start of a worker's ID in the default pattern (deploy/worker/Worker.scala).
var anyWorkerID = regexp.MustCompile(`worker-[0-9]{14}-`)

// Reader implements leader.Releases and leader.WorkerPageFetcher.
type Reader struct {
	// Public reports whether callers without credentials can read the state, and with it the causes of failures.
	Public func() bool

	client   *uiproxy.Client
	timeout  time.Duration // fetchTimeout, except in tests
	log      hclog.Logger
	throttle limit.Throttle
	// Lookups of workers' releases have their own slots, because thousands of them can wait for a firewall's timeout.
	slots, workerSlots chan struct{}
	ctx                context.Context
	post               func(func()) // runs a callback on the leader's event loop
}

// NewReader returns a Reader whose lookups end with ctx. post runs a callback on the leader's event loop.
func NewReader(ctx context.Context, post func(func()), client *uiproxy.Client, log hclog.Logger) *Reader {
	return &Reader{
		Public:      func() bool { return true },
		client:      client,
		timeout:     fetchTimeout,
		log:         log,
		slots:       make(chan struct{}, maxPageFetches),
		workerSlots: make(chan struct{}, maxPageFetches),
		ctx:         ctx,
		post:        post,
	}
}

// Worker implements leader.Releases using the worker's web page.
func (r *Reader) Worker(ui leader.WebUI, done func(string)) {
	go func() {
		page := r.fetch(r.workerSlots, ui, "/", maxPageHead)
		release := parseWorkerPage(page)
		if !bytes.Contains(page, []byte(ui.ID)) && anyWorkerID.Match(page) { // It is another worker's page.
			release = ""
		}
		r.post(func() { done(release) })
	}()
}

// Application implements leader.Releases using the driver's REST API.
func (r *Reader) Application(ui leader.WebUI, done func(release string, readable bool)) {
	go func() {
		// Spark 4.3 logs a NullPointerException if it removes its start-up page while JWSFilter checks a token, which
		// takes a second the first time.
		var page []byte
		status := r.probe(ui)
		if status != http.StatusForbidden {
			page = r.fetch(r.slots, ui, "/api/v1/version", maxPageHead)
		}
		release := parseVersionJSON(page)
		readable := status != 0 || page != nil
		if release != "" && r.showsAnotherApp(ui) {
			release = ""
			readable = false
		}
		if r.ctx.Err() != nil {
			return
		}
		r.post(func() { done(release, readable) })
	}()
}

// showsAnotherApp reports whether a web UI says that it is another application's. That happens if a driver binds to
// another address than it advertises, and a second session has the port there.
func (r *Reader) showsAnotherApp(ui leader.WebUI) bool {
	if ui.ID == "" {
		return false
	}
	id := parseAppID(r.fetch(r.slots, ui, "/api/v1/applications", maxPageHead))
	return id != "" && id != ui.ID
}

// probe returns the status from uiproxy.Client.ProbeDriver, or 0 if there is none.
func (r *Reader) probe(ui leader.WebUI) int {
	ctx, release := r.acquire(r.slots)
	defer release()
	status, err := r.client.ProbeDriver(ctx, peerOf(ui))
	if err != nil {
		return 0 // The request that follows meets the same error.
	}
	return status
}

// fetch returns up to maxBytes of a page, or nil if it cannot be read.
func (r *Reader) fetch(slots chan struct{}, ui leader.WebUI, path string, maxBytes int64) []byte {
	ctx, release := r.acquire(slots)
	defer release()
	resp, err := r.client.Get(ctx, peerOf(ui), path)
	if err != nil {
		if errors.As(err, new(*tls.CertificateVerificationError)) || uiproxy.IsTLSAlert(err) {
			r.warn(ui, err.Error(), "--web-tls-peer-ca here, and the peer's CA for client certificates")
		}
		return nil
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden {
		r.warn(ui, http.StatusText(resp.StatusCode), "that the clocks, spark.authenticate and spark.ui.filters agree")
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBytes))
	if err != nil || resp.StatusCode != http.StatusOK {
		return nil
	}
	return body
}

// acquire waits for a slot, and returns the context of one request.
func (r *Reader) acquire(slots chan struct{}) (ctx context.Context, release func()) {
	slots <- struct{}{}
	ctx, cancel := context.WithTimeout(r.ctx, r.timeout)
	return ctx, func() {
		cancel()
		<-slots
	}
}

func peerOf(ui leader.WebUI) uiproxy.Peer {
	return uiproxy.Peer{URL: ui.URL, Host: ui.Address.Host, Port: ui.Address.Port, Source: ui.Source}
}

// warn logs a failure that a setting causes. Unreachable pages are common and are not logged.
func (r *Reader) warn(ui leader.WebUI, reason, check string) {
	r.throttle.Logger(r.log, check).Warn("cannot read a peer's web UI",
		"peer", ui.Address.String(), "error", reason, "check", check)
}

func parseWorkerPage(body []byte) string {
	if m := workerVersion.FindSubmatch(body); m != nil {
		return string(m[1])
	}
	return ""
}

func parseVersionJSON(body []byte) string {
	const maxReleaseBytes = 64
	var v struct {
		Spark string `json:"spark"`
	}
	if json.Unmarshal(body, &v) != nil || len(v.Spark) > maxReleaseBytes {
		return ""
	}
	return v.Spark
}

// parseAppID returns the ID of the one application that a driver lists (ui/SparkUI.scala), or "".
func parseAppID(body []byte) string {
	var apps []struct {
		ID string `json:"id"`
	}
	if json.Unmarshal(body, &apps) != nil || len(apps) != 1 {
		return ""
	}
	return apps[0].ID
}
