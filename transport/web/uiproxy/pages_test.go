package uiproxy

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAccessOf(t *testing.T) {
	const api = "GET app/api/v1/applications/app-1"
	for want, requests := range map[Access][]string{
		ReadsStatus: {
			"GET app", "HEAD app/", "GET app/stages/stage/?id=1", "GET app/static/sql/spark-sql-viz.js", "GET app/SQL/",
			"GET w/metrics/json/", api + "/stages/0/0/taskTable", api + "/allexecutors",
			"GET w/logPage/?appId=kill&executorId=0&logType=stderr", "GET w/log?driverId=d&logType=stdout&offset=1",
		},
		ReadsConfiguration: {
			"GET w/json", "HEAD w/json/", "GET app/environment/", "GET app/environment/json/", api + "/environment",
			"GET app/SQL/execution/?id=0", api + "/sql", api + "/sql/0/", api + "/logs", "GET app/connect/session/",
			"GET app/executors/threadDump/", "GET app/logs/",
			"GET w/logPage/?self&logType=stderr", "GET w/log/?se'lf&logType=stderr", "GET w/log/?driverId=.&logType=out",
			"GET w/download/?%73elf&logType=stderr&x=;appId=1",
		},
		MayChange: {
			"POST app/jobs/", "GET app/jobs/job/kill/?id=1", "GET app/jobs/hold/", api + "/hold",
			"GET app/executors/heapHistogram/", "GET app/static/../jobs/hold", "GET app/static/%2e%2e/jobs/hold",
			"GET app/static/x;/..;/jobs/hold", "GET app%2Fstatic/hold", "GET app/jobs/%0A",
			// Spark may take these for a page with configuration.
			"GET w/json/jobs", "GET w/%6Ason/", "GET w/json;x/", "GET w//json/", "GET w/./json/",
			"GET w/static/..%2Fjson/",
			"GET app/environment/static/x", api + "/1/environment", api + "%2Fenvironment", api + "/environment;x",
		},
	} {
		for _, request := range requests {
			method, path, _ := strings.Cut(request, " ")
			assert.Equal(t, want, AccessOf(httptest.NewRequest(method, "/proxy/"+path, nil)), request)
		}
	}
}
