package masterui

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/logcause"
)

const (
	// causeLifetime is how long a line from an executor's log is reused, so that polling does not read logs.
	causeLifetime = 20 * time.Second
	causeTimeout  = 3 * time.Second
	causeLogBytes = 64 << 10
	maxCauseBytes = 400
	// killed is the exit status of a process after SIGKILL.
	killed = 137
)

// knownCauses gives the advice for errors. One error entails others, so the most specific come first.
var knownCauses = []struct {
	pattern *regexp.Regexp
	advice  string
}{
	{regexp.MustCompile(`OutOfMemoryError|Executor memory \d+ must be|System memory \d+ must be`),
		"Raise spark.executor.memory, or lower spark.executor.cores so that fewer tasks share it."},
	{regexp.MustCompile(`UnsupportedClassVersionError`),
		"The workers' Java is too old for this code. Set JAVA_HOME on the workers, or compile for their version."},
	{regexp.MustCompile(`^(Unrecognized|Invalid|Improperly|Error opening zip|Error occurred during initialization)`),
		"The JVM rejects an option. Correct spark.executor.extraJavaOptions or spark.executor.memory."},
	{regexp.MustCompile(`Sasl|SSLHandshake|AEADBadTag|secret key must be|Expected Auth|Unknown message type`),
		"Give the application the same spark.authenticate, secret and encryption settings as the workers."},
	{regexp.MustCompile(`InvalidClassException|NoSuchMethodError`),
		"Use the same versions of Spark, Scala and libraries for the driver and the workers."},
	{regexp.MustCompile(`ClassNotFoundException|NoClassDefFoundError`),
		"Add the missing class with --jars or spark.executor.extraClassPath."},
	{regexp.MustCompile(`external shuffle server`),
		"Set spark.shuffle.service.enabled on the workers too, or turn it off for the application."},
	{regexp.MustCompile(`No space left|Failed to create.* dir`),
		"Free space in the worker's SPARK_LOCAL_DIRS and work directory, and check their permissions."},
	{regexp.MustCompile(`UnknownHost|UnresolvedAddress|Connection refused|NoRouteToHost|(?i:connect.* timed out)|` +
		`Network is unreachable|Cannot receive any reply|Futures? timed out`), reachDriver},
}

// reachDriver is the advice for executors that cannot connect to their driver.
const reachDriver = "Executors must be able to reach the driver at {driver}. Set spark.driver.host to an address " +
	"that the workers can reach (the driver connected from {source}), and open spark.driver.port in firewalls."

// decisiveLine returns the line of a log that best explains the exit, and advice if the error is a known one.
func decisiveLine(log string) (line, advice string) {
	lines := logcause.ErrorLines(log)
	// Only the main thread connects to the driver. A network error of another may concern any host.
	mainFailed := strings.Contains(log, `Exception in thread "main"`)
	for _, known := range knownCauses {
		if known.advice == reachDriver && !mainFailed {
			continue
		}
		if i := slices.IndexFunc(lines, known.pattern.MatchString); i >= 0 {
			return lines[i], known.advice
		}
	}
	return logcause.Root(lines), ""
}

// cause explains why an executor exited, as far as its exit status and its log tell. Each field may be empty.
type cause struct {
	// line is the line of the log that reports the error.
	line string
	// advice is the next step for a known error. It may contain the placeholders {driver} and {source}.
	advice string
	// logError is the reason why the log could not be read.
	logError string
}

// causeKey separates the callers for which the master presents its credentials to a worker from the others.
type causeKey struct {
	appID         string
	authenticated bool
}

// causeCache holds what was learned from logs for causeLifetime. The zero value is ready to use.
type causeCache[T any] struct {
	mu      sync.Mutex
	entries map[causeKey]cachedCause[T]
}

type cachedCause[T any] struct {
	at  time.Time
	get func() T
}

// get returns the cached value, or that of read. Concurrent callers share one call of read.
func (c *causeCache[T]) get(key causeKey, now time.Time, read func() T) T {
	c.mu.Lock()
	if c.entries == nil {
		c.entries = map[causeKey]cachedCause[T]{}
	}
	maps.DeleteFunc(c.entries, func(_ causeKey, e cachedCause[T]) bool { return now.Sub(e.at) >= causeLifetime })
	e, ok := c.entries[key]
	if !ok {
		e = cachedCause[T]{now, sync.OnceValue(read)}
		c.entries[key] = e
	}
	c.mu.Unlock()
	return e.get()
}

// whyWaiting is Details.WhyWaiting with what the logs of executors add, as far as the caller may read them. See
// readWorkerLog for authenticated.
func (h *Handler) whyWaiting(ctx context.Context, authenticated bool, id string) (adminapi.WhyWaiting, bool) {
	why, ok := h.opts.Details.WhyWaiting(id)
	if why.Exits != nil {
		h.explainExits(&why, h.exitCause(ctx, authenticated, id, &why.Exits.Last))
		return why, ok
	}
	suspects := h.opts.Details.Suspects(id)
	if x := suspects.Exits; x != nil {
		c := h.exitCause(ctx, authenticated, id, &x.Last)
		if c.line != "" && c.advice != "" {
			why.Limit = adminapi.LimitExiting
			why.Attention = adminapi.AttentionFailing
			why.Text = suspects.ExitsText
			why.Exits = x
			h.explainExits(&why, c)
			return why, ok
		}
	}
	if e := h.findUnreached(ctx, authenticated, id, suspects); e != nil {
		why.Limit = adminapi.LimitUnreached
		why.Attention = adminapi.AttentionFailing
		why.Text = fmt.Sprintf("executor %d on %s has not reached the driver at %s in %d s", e.ID, e.Where(),
			suspects.DriverAddress, (h.opts.Now().UnixMilli()-e.StartMillis)/1000)
		why.Next = fillAdvice(reachDriver, suspects.DriverAddress, suspects.DriverSource)
		why.Unreached = e
	}
	return why, ok
}

// explainExits adds the cause of why.Exits.
func (h *Handler) explainExits(why *adminapi.WhyWaiting, c cause) {
	x := why.Exits
	line := strings.TrimSpace(c.line)
	if line == "" {
		line = x.Last.Message
	}
	line = h.opts.Redact(line)
	x.Cause = strings.ToValidUTF8(line[:min(len(line), maxCauseBytes)], "")
	x.LogError = c.logError
	if c.advice != "" {
		why.Next = fillAdvice(c.advice, x.DriverAddress, x.DriverSource)
	}
}

func fillAdvice(advice, driverAddress, driverSource string) string {
	return strings.NewReplacer("{driver}", driverAddress, "{source}", driverSource).Replace(advice)
}

// exitCause is readCause with a cache, and with the history for a log that cannot be read.
func (h *Handler) exitCause(ctx context.Context, authenticated bool, appID string, e *adminapi.RemovedExecutor) cause {
	key := causeKey{appID, authenticated}
	c := h.causes.get(key, h.opts.Now(), func() cause { return h.readCause(ctx, authenticated, appID, e) })
	if c.logError == "" {
		return c
	}
	if recorded, found := h.recordedCause(appID, e); found {
		recorded.logError = c.logError
		return recorded
	}
	return c
}

func (h *Handler) readCause(ctx context.Context, authenticated bool, appID string, e *adminapi.RemovedExecutor) cause {
	switch {
	case e.ExitStatus == nil:
		return cause{advice: "The worker cannot start the process. Check its log, its disk and JAVA_HOME."}
	case *e.ExitStatus == killed:
		return cause{advice: "SIGKILL usually means that the host or container ran out of memory. Leave more of it " +
			"to processes outside the heap: lower SPARK_WORKER_MEMORY or spark.executor.memory."}
	}
	// Other callers share the result, so it must not depend on this one staying connected.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), causeTimeout)
	defer cancel()
	for _, stream := range []string{"stderr", "stdout"} { // the JVM reports some failures to start on stdout
		log, err := h.readWorkerLog(ctx, authenticated, adminapi.LogQuery{
			App: appID, Executor: strconv.Itoa(e.ID), Stream: stream, Offset: -1, Length: causeLogBytes,
		})
		if err != nil {
			return cause{logError: err.Error()}
		}
		if line, advice := decisiveLine(log.Text); line != "" {
			return cause{line: line, advice: advice}
		}
	}
	return cause{}
}

// fit answers "Would it fit?" for the query parameters cores and memory_mb.
func (h *Handler) fit(r *http.Request) (adminapi.Fit, error) {
	cores, coresErr := strconv.ParseInt(r.URL.Query().Get("cores"), 10, 32)
	memory, memoryErr := strconv.ParseInt(r.URL.Query().Get("memory_mb"), 10, 32)
	if coresErr != nil || memoryErr != nil || cores < 1 || memory < 1 {
		return adminapi.Fit{}, badRequest("cores and memory_mb must be positive integers")
	}
	return h.opts.Details.Fit(int(cores), int(memory)), nil
}
