package uiproxy

import (
	"net/http"
	"regexp"
	"strings"
)

// readOnlyPages are the paths that change nothing in the web UIs of workers and of the drivers of Spark 3.1 to 4.3. The
// method does not tell, because a driver kills jobs on GET too (ui/jobs/JobsTab.scala). An executor's heap histogram is
// missing because it forces a full garbage collection.
var readOnlyPages = []string{
	``, `/favicon\.ico`, `/static(/[\w-][\w.-]*)+`,
	`/(log|logPage|logs|download)`,
	`/metrics(/json|/prometheus|/executors/prometheus)?`,
	`/jobs(/job)?`, `/stages(/stage|/pool|/taskThreadDump)?`, `/storage(/rdd)?`, `/environment`,
	`/executors(/threadDump)?`, `/SQL(/execution)?`, `/StreamingQuery(/statistics)?`, `/streaming(/batch)?`,
	`/(sqlserver|connect)(/session)?`,
	`/api/v1/(version|applications(/[\w-][\w.-]*)?)`,
	`/api/v1/applications/[\w-][\w.-]*/(` + strings.Join(readOnlyResources, "|") + `)`,
}

// readOnlyResources are the paths of an application in Spark's REST API (status/api/v1).
var readOnlyResources = []string{
	`jobs(/\d+)?`, `stages(/\d+(/\d+(/taskList|/taskSummary|/taskTable)?)?)?`, `storage/rdd(/\d+)?`, `environment`,
	`executors(/\w+/threads)?`, `allexecutors`, `allmiscellaneousprocess`, `threads`, `logs`,
	`sql(/\d+|/sqlTable)?`, `connect/(sessions(/[\w-]+)?|operations(/detail)?)`,
	`streaming/(statistics|receivers(/\d+)?|batches(/\d+(/operations(/\d+)?)?)?)`,
}

// Spark also serves every page as JSON (ui/WebUI.scala).
var readOnlyPath = regexp.MustCompile(`^(` + strings.Join(readOnlyPages, "|") + `)(/json)?/?$`)

// OnlyReads reports whether a request below /proxy/ is known to change nothing at the peer.
func OnlyReads(r *http.Request) bool {
	_, rest := splitPath(r)
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && readOnlyPath.MatchString(rest)
}

// splitPath returns the escaped parts of /proxy/<id><rest>. rest is empty or starts with a slash.
func splitPath(r *http.Request) (id, rest string) {
	path := strings.TrimPrefix(r.URL.EscapedPath(), "/proxy/")
	id, _, _ = strings.Cut(path, "/")
	return id, path[len(id):]
}
