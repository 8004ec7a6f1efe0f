package masterui

import (
	"net/http"
	"os"
	"runtime"
	"strconv"
	"strings"

	"raftmaster/transport/adminapi"
)

// EnvironmentSection is one table of /environment/.
type EnvironmentSection struct {
	Title string
	Rows  []EnvironmentRow
}

// EnvironmentRow is a name and its value, with secrets already redacted.
type EnvironmentRow struct {
	Name  string `json:"name"`
	Value string `json:"value"`
	// Source is where a setting comes from: default, file, environment or flag. It is empty for other rows.
	Source string `json:"source"`
}

// environmentPage serves /environment/: the parts of Spark 4's page that apply to a process without a JVM.
func (h *Handler) environmentPage(_ *http.Request, v *view) (page, error) {
	sections := []EnvironmentSection{runtimeSection(v.Status)}
	if h.opts.Environment != nil {
		sections = append(sections, h.opts.Environment()...)
	}
	return page{Template: "environment", Data: sections, Title: "Environment", Section: "/masters/"}, nil
}

// runtimeSection corresponds to Spark's "Runtime Information".
func runtimeSection(st adminapi.Status) EnvironmentSection {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown: " + err.Error()
	}
	rows := []EnvironmentRow{
		{Name: "raftmaster version", Value: st.Version},
		{Name: "Go version", Value: runtime.Version()},
		{Name: "Operating system", Value: runtime.GOOS + "/" + runtime.GOARCH},
		{Name: "Host", Value: host},
		{Name: "Process ID", Value: strconv.Itoa(os.Getpid())},
		{Name: "CPUs (GOMAXPROCS)", Value: strconv.Itoa(runtime.GOMAXPROCS(0))},
		{Name: "Cluster list", Value: st.ClusterURL},
	}
	return EnvironmentSection{Title: "Runtime information", Rows: rows}
}

// VisibleVariables returns the entries of environ ("NAME=value") whose names start with one of the non-empty prefixes
// (spark.master.ui.visibleEnvVarPrefixes).
func VisibleVariables(environ, prefixes []string) []EnvironmentRow {
	var out []EnvironmentRow
	for _, kv := range environ {
		name, value, _ := strings.Cut(kv, "=")
		for _, p := range prefixes {
			if p != "" && strings.HasPrefix(name, p) {
				out = append(out, EnvironmentRow{Name: name, Value: value})
				break
			}
		}
	}
	return out
}
