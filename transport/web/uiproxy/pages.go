package uiproxy

import (
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Access is what a request below /proxy/ can read or change in the web UI of a worker or driver.
type Access int

const (
	// MayChange covers every request that is not known to only read, and any unusual spelling of a path. The method
	// does not tell, because a driver kills jobs on GET too (ui/jobs/JobsTab.scala). An executor's heap histogram
	// belongs here because it forces a full garbage collection.
	MayChange Access = iota
	// ReadsConfiguration reads a page that can hold properties or command lines. Which of their secrets Spark hides
	// depends on its release.
	ReadsConfiguration
	// ReadsStatus reads the progress of jobs, metrics, or the log of an executor or driver on a worker.
	ReadsStatus
)

const (
	segment = `/[\w-][\w.-]*`
	// appAPI is the path of an application in Spark's REST API (status/api/v1).
	appAPI = `/api/v1/applications` + segment
)

// These are the paths that change nothing in the web UIs of workers and of the drivers of Spark 3.1 to 4.3.
var (
	statusPath = anyPath(
		``, `/favicon\.ico`, `/static(`+segment+`)+`, `/metrics(/json|/prometheus|/executors/prometheus)?`,
		`/jobs(/job)?`, `/stages(/stage|/pool)?`, `/storage(/rdd)?`, `/executors`, `/SQL`,
		`/StreamingQuery(/statistics)?`, `/streaming(/batch)?`,
		`/api/v1/(version|applications)`, appAPI,
		appAPI+`/(jobs(/\d+)?|stages(/\d+(/\d+(/taskList|/taskSummary|/taskTable)?)?)?|storage/rdd(/\d+)?)`,
		appAPI+`/(executors|allexecutors|allmiscellaneousprocess|sql/sqlTable)`,
		appAPI+`/streaming/(statistics|receivers(/\d+)?|batches(/\d+(/operations(/\d+)?)?)?)`,
	)
	configurationPath = anyPath(
		// A worker lists the commands of its executors (deploy/JsonProtocol.scala).
		`/json`,
		`/environment`, appAPI+`/environment`,
		// The driver's own log, and the event log.
		`/logs`, appAPI+`/logs`,
		// A query has the properties that its session has set, and a session the statements that set them.
		`/SQL/execution`, appAPI+`/sql(/\d+)?`,
		`/(sqlserver|connect)(/session)?`, appAPI+`/connect/(sessions(/[\w-]+)?|operations(/detail)?)`,
		// The threads of RDD.pipe are named after its command (rdd/PipedRDD.scala).
		`/executors/threadDump`, `/stages/taskThreadDump`, appAPI+`(/executors/\w+)?/threads`,
	)
	logPath = anyPath(`/log`, `/logPage`, `/download`)
)

// anyPath matches any of the paths. Spark also serves every page as JSON (ui/WebUI.scala).
func anyPath(paths ...string) *regexp.Regexp {
	return regexp.MustCompile(`^(` + strings.Join(paths, "|") + `)(/json)?/?$`)
}

// AccessOf classifies a request below /proxy/.
func AccessOf(r *http.Request) Access {
	_, rest := splitPath(r)
	switch {
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		return MayChange
	case logPath.MatchString(rest) && namesJobLog(r.URL.Query()):
		return ReadsStatus
	case logPath.MatchString(rest), configurationPath.MatchString(rest): // first, as statusPath matches /json too
		return ReadsConfiguration
	case statusPath.MatchString(rest):
		return ReadsStatus
	}
	return MayChange
}

// namesJobLog reports whether a query selects the log of an executor or driver, and not the worker's own, which has the
// commands of all jobs. A worker rejects a query that selects both (worker/ui/LogPage.scala).
func namesJobLog(q url.Values) bool {
	ofJob := q.Get("appId") != "" || q.Get("driverId") != ""
	return ofJob && slices.Contains([]string{"stdout", "stderr"}, q.Get("logType"))
}

// splitPath returns the escaped parts of /proxy/<id><rest>. rest is empty or starts with a slash.
func splitPath(r *http.Request) (id, rest string) {
	path := strings.TrimPrefix(r.URL.EscapedPath(), "/proxy/")
	id, _, _ = strings.Cut(path, "/")
	return id, path[len(id):]
}
