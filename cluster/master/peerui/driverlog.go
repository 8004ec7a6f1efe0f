package peerui

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"raftmaster/cluster/master/leader"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/logcause"
)

const (
	// logPart is the most that one request reads of a driver's log. It holds the longest stack traces of Spark.
	logPart = 256 << 10
	// maxLogBacklog is how far the search for restarts may fall behind a log. Beyond that, it skips ahead.
	maxLogBacklog = 8 * logPart
)

// DriverFailure implements leader.WorkerPageFetcher.
func (r *Reader) DriverFailure(ui leader.WebUI, driverID string, done func(cause string)) {
	go func() {
		stderr := r.readLog(ui, driverID, "stderr", -1).Text
		cause := r.causeOfRun(ui, driverID, lastRun(stderr))
		r.post(func() { done(cause) })
	}()
}

// DriverRestarts implements leader.WorkerPageFetcher.
func (r *Reader) DriverRestarts(ui leader.WebUI, driverID string, known leader.Restarts, done func(leader.Restarts)) {
	go func() {
		now := r.countRestarts(ui, driverID, known)
		if now.Count > known.Count {
			stderr := r.readLog(ui, driverID, "stderr", -1).Text
			if i := strings.LastIndex(stderr, logcause.LaunchHeader); i >= 0 {
				now.Cause = r.causeOfRun(ui, driverID, lastRun(stderr[:i]))
			}
		}
		r.post(func() { done(now) })
	}()
}

// countRestarts asks a raftmaster worker. Spark's worker keeps no count, but marks every start in the driver's stderr.
func (r *Reader) countRestarts(ui leader.WebUI, driverID string, known leader.Restarts) leader.Restarts {
	now := leader.Restarts{Count: known.Count, LogOffset: known.LogOffset}
	header, ok := r.startsHeader(ui, driverID)
	if !ok {
		return now
	}
	if starts, err := strconv.Atoi(header); err == nil {
		now.Count = max(known.Count, starts-1)
		return now
	}
	log := r.readLog(ui, driverID, "stderr", known.LogOffset)
	if log.Size == 0 {
		return now
	}
	starts := strings.Count(log.Text, logcause.LaunchHeader)
	if log.Start == 0 {
		now.Count = max(known.Count, starts-1)
	} else {
		now.Count += starts
	}
	now.LogOffset = max(log.End, log.Size-maxLogBacklog)
	return now
}

// startsHeader returns the value of adminapi.DriverStartsHeader for a driver, or "". ok is false if the request failed.
func (r *Reader) startsHeader(ui leader.WebUI, driverID string) (value string, ok bool) {
	ctx, release := r.acquire(r.slots)
	defer release()
	query := url.Values{"driverId": {driverID}, "logType": {"stderr"}, "byteLength": {"1"}}
	resp, err := r.client.Get(ctx, peerOf(ui), "/log/?"+query.Encode())
	if err != nil {
		return "", false
	}
	defer resp.Body.Close()
	return resp.Header.Get(adminapi.DriverStartsHeader), resp.StatusCode == http.StatusOK
}

// lastRun returns what a driver has written to stderr since its last start.
func lastRun(stderr string) string {
	return stderr[max(0, strings.LastIndex(stderr, logcause.LaunchHeader)):]
}

// causeOfRun explains the failure of the run that has written stderr.
func (r *Reader) causeOfRun(ui leader.WebUI, driverID, stderr string) string {
	if stderr == "" {
		return ""
	}
	status := logcause.ScriptStatus(stderr)
	if !r.mayQuote(ui, driverID) {
		if status == 0 {
			return ""
		}
		return logcause.OfScript(status, "")
	}
	if status != 0 {
		return logcause.OfScript(status, r.readLog(ui, driverID, "stdout", -1).Text)
	}
	if line := logcause.OfJVM(stderr); line != "" {
		return line
	}
	// The JVM reports some failures to start on stdout.
	return logcause.OfJVM(r.readLog(ui, driverID, "stdout", -1).Text)
}

// mayQuote reports whether everyone who can read the state may also read a driver's log.
func (r *Reader) mayQuote(ui leader.WebUI, driverID string) bool {
	if !r.Public() {
		return true
	}
	ctx, release := r.acquire(r.slots)
	defer release()
	const authenticated = false
	log := adminapi.Log{DriverID: driverID, Stream: "stderr"}
	return r.client.ReadLog(ctx, authenticated, peerOf(ui), &log, 0, 1) == nil
}

// readLog returns a part of a driver's log from offset, or its end if that is negative. It is empty after a failure.
func (r *Reader) readLog(ui leader.WebUI, driverID, stream string, offset int64) adminapi.Log {
	ctx, release := r.acquire(r.slots)
	defer release()
	log := adminapi.Log{DriverID: driverID, Stream: stream}
	if err := r.client.ReadLogAsMaster(ctx, peerOf(ui), &log, offset, logPart); err != nil {
		r.log.Debug("cannot read a driver's log", "driver_id", driverID, "error", err)
		return adminapi.Log{}
	}
	return log
}
