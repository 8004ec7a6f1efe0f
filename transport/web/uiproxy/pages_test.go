package uiproxy

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestOnlyKnownPagesCountAsReading(t *testing.T) {
	for request, want := range map[string]bool{
		"GET app": true, "HEAD app/": true, "GET w/json/": true, "GET w/logPage/?appId=kill": true,
		"GET app/stages/stage/?id=1": true, "GET app/static/sql/spark-sql-viz.js": true, "GET app/jobs/json": true,
		"GET app/api/v1/applications/app-1/stages/0/0/taskTable": true,

		"POST app/jobs/": false, "GET app/jobs/job/kill/?id=1": false, "GET app/jobs/hold/": false,
		"GET app/api/v1/applications/app-1/hold": false, "GET app/executors/heapHistogram/": false,
		"GET app/static/../jobs/hold": false, "GET app/static/%2e%2e/jobs/hold": false,
		"GET app/static/x;/..;/jobs/hold": false, "GET app%2Fstatic/hold": false, "GET app/jobs/%0A": false,
	} {
		method, path, _ := strings.Cut(request, " ")
		if got := OnlyReads(httptest.NewRequest(method, "/proxy/"+path, nil)); got != want {
			t.Errorf("%s: got %v, want %v", request, got, want)
		}
	}
}
