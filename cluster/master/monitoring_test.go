package master_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/certtest"
	"raftmaster/transport/spark/sparkmsg"
)

// alertRule is one rule of docs/monitoring/alerts.yml.
type alertRule struct {
	Alert       string            `yaml:"alert"`
	Expr        string            `yaml:"expr"`
	For         string            `yaml:"for"`
	Labels      map[string]string `yaml:"labels"`
	Annotations map[string]string `yaml:"annotations"`
}

func readAlerts(t *testing.T) []alertRule {
	t.Helper()
	data, err := os.ReadFile("../../docs/monitoring/alerts.yml")
	require.NoError(t, err)
	var file struct {
		Groups []struct {
			Name  string      `yaml:"name"`
			Rules []alertRule `yaml:"rules"`
		} `yaml:"groups"`
	}
	dec := yaml.NewDecoder(strings.NewReader(string(data)))
	dec.KnownFields(true)
	require.NoError(t, dec.Decode(&file))
	require.Len(t, file.Groups, 1)
	require.GreaterOrEqual(t, len(file.Groups[0].Rules), 10)
	return file.Groups[0].Rules
}

// dashboardQueries returns the expressions of docs/monitoring/grafana-dashboard.json, keyed by their location.
func dashboardQueries(t *testing.T) map[string]string {
	t.Helper()
	data, err := os.ReadFile("../../docs/monitoring/grafana-dashboard.json")
	require.NoError(t, err)
	var d struct {
		Panels []struct {
			ID      int    `json:"id"`
			Title   string `json:"title"`
			Type    string `json:"type"`
			Targets []struct {
				Expr   string `json:"expr"`
				Legend string `json:"legendFormat"`
			} `json:"targets"`
		} `json:"panels"`
		Annotations struct {
			List []struct{ Name, Expr string } `json:"list"`
		} `json:"annotations"`
		Templating struct {
			List []struct {
				Name  string          `json:"name"`
				Query json.RawMessage `json:"query"`
			} `json:"list"`
		} `json:"templating"`
	}
	require.NoError(t, json.Unmarshal(data, &d))
	out, ids := map[string]string{}, map[int]bool{}
	for _, p := range d.Panels {
		assert.False(t, ids[p.ID], "panel %q reuses the id %d", p.Title, p.ID)
		assert.NotEmpty(t, p.Title, "title of panel %d", p.ID)
		if p.Type != "row" {
			assert.NotEmpty(t, p.Targets, "queries of panel %q", p.Title)
		}
		ids[p.ID] = true
		for i, q := range p.Targets {
			out[fmt.Sprintf("panel %q, query %d", p.Title, i+1)] = q.Expr
			for _, m := range legendLabel.FindAllStringSubmatch(q.Legend, -1) {
				if !strings.Contains(q.Expr, "by (") {
					continue
				}
				if by := q.Expr[strings.Index(q.Expr, "by ("):]; !strings.Contains(by[:strings.Index(by, ")")], m[1]) {
					t.Errorf("panel %q uses %s in its legend, but the query aggregates it away", p.Title, m[1])
				}
			}
		}
	}
	for _, a := range d.Annotations.List {
		out["annotation "+a.Name] = a.Expr
	}
	for _, v := range d.Templating.List {
		if m := labelValues.FindStringSubmatch(string(v.Query)); m != nil {
			out["variable "+v.Name] = m[1]
		}
	}
	return out
}

var (
	legendLabel = regexp.MustCompile(`\{\{(\w+)\}\}`)
	labelValues = regexp.MustCompile(`label_values\((\w+), \w+\)`)
	sample      = regexp.MustCompile(`(?m)^([a-zA-Z_:][\w:]*)(?:\{(.*)\})? \S+$`)
	labelName   = regexp.MustCompile(`(\w+)="`)
	selector    = regexp.MustCompile(`([a-zA-Z_:][\w:]*)(\{[^}]*\})?`)
	matcher     = regexp.MustCompile(`(\w+)\s*(?:=~|!~|!=|=)\s*"`)
	grouping    = regexp.MustCompile(`\b(by|without|on|ignoring)\s*\(([^)]*)\)`)
	quoted      = regexp.MustCompile(`"[^"]*"`)
	window      = regexp.MustCompile(`\[[^\]]*\]`)
	exponent    = regexp.MustCompile(`\b\d+(\.\d+)?(e\d+)?\b`)
)

// promqlWords are the functions and operators that the queries use.
var promqlWords = map[string]bool{
	"sum": true, "max": true, "min": true, "rate": true, "increase": true, "changes": true, "histogram_quantile": true,
	"and": true, "or": true, "vector": true,
}

// scrapeLabels are those that Prometheus adds.
var scrapeLabels = map[string]bool{"job": true, "instance": true}

// checkQuery verifies that an expression uses only served metrics and their labels. It is not a PromQL parser; it
// handles only the constructs that our queries use.
func checkQuery(expr string, served map[string]map[string]bool) error {
	var errs []error
	if strings.Count(expr, "(") != strings.Count(expr, ")") || strings.Count(expr, "{") != strings.Count(expr, "}") ||
		strings.Count(expr, "[") != strings.Count(expr, "]") {
		errs = append(errs, errors.New("the brackets do not match"))
	}
	labels := map[string]bool{}
	metrics := 0
	rest := window.ReplaceAllString(grouping.ReplaceAllString(expr, ""), "")
	rest = exponent.ReplaceAllString(rest, "")
	for _, m := range selector.FindAllStringSubmatch(quotedInside(rest), -1) {
		name := m[1]
		if promqlWords[name] {
			continue
		}
		metrics++
		has, ok := served[name]
		if !ok && name != "up" {
			errs = append(errs, fmt.Errorf("no master serves %s", name))
			continue
		}
		maps.Copy(labels, has)
		for _, l := range matcher.FindAllStringSubmatch(m[2], -1) {
			if !has[l[1]] && !scrapeLabels[l[1]] {
				errs = append(errs, fmt.Errorf("%s has no label %s", name, l[1]))
			}
		}
	}
	for _, g := range grouping.FindAllStringSubmatch(expr, -1) {
		for _, l := range strings.Split(g[2], ",") {
			if l = strings.TrimSpace(l); !labels[l] && !scrapeLabels[l] {
				errs = append(errs, fmt.Errorf("grouped by %s, which none of the metrics has", l))
			}
		}
	}
	if metrics == 0 {
		errs = append(errs, errors.New("no metric in the expression"))
	}
	return errors.Join(errs...)
}

// quotedInside empties string literals, so that their contents are not mistaken for metric names.
func quotedInside(s string) string { return quoted.ReplaceAllString(s, `""`) }

// servedSeries returns the names of all served series with their labels.
func servedSeries(c *cluster) map[string]map[string]bool {
	out := map[string]map[string]bool{}
	for _, m := range c.masters {
		_, body := m.get("/metrics")
		for _, s := range sample.FindAllStringSubmatch(body, -1) {
			if out[s[1]] == nil {
				out[s[1]] = map[string]bool{}
			}
			for _, l := range labelName.FindAllStringSubmatch(s[2], -1) {
				out[s[1]][l[1]] = true
			}
		}
	}
	return out
}

// Every metric and label used by the alerts and the dashboard is served by the masters.
func TestAlertsUseServedMetrics(t *testing.T) {
	// Not parallel: Raft's metrics go to the registry of the master that was started last in this process.
	queries := dashboardQueries(t)
	for _, r := range readAlerts(t) {
		queries["alert "+r.Alert] = r.Expr
	}
	secure := withClusterTLS(t, certtest.New(t, "ca"))
	c := start(t, 3, func(cfg *config.Config) { harness.WithREST(cfg); secure(cfg); cfg.Snapshots.Dir = t.TempDir() })
	c.readyWorker(sparkmsg.WireE, 1)
	c.leader().rest(t, http.MethodGet, "readyz", "") // creates the series of the REST gateway
	eventually.NoError(t, "all queried metrics to be served", func() error {
		served := servedSeries(c)
		for _, where := range slices.Sorted(maps.Keys(queries)) {
			if err := checkQuery(queries[where], served); err != nil {
				return fmt.Errorf("%s: %s: %w", where, queries[where], err)
			}
		}
		return nil
	})
}

func TestCheckQuery(t *testing.T) {
	served := map[string]map[string]bool{"a": {"x": true, "le": true}, "b": {}}
	for _, good := range []string{"a > 1e9", `max by (job, x) (rate(a{x=~"b|c", job="j"}[5m])) < 0.5 and b > 2`,
		`up{job=~".*"} == 0`, "histogram_quantile(0.99, sum by (le) (rate(a[$__rate_interval])))"} {
		assert.NoError(t, checkQuery(good, served), good)
	}
	for _, bad := range []string{"c > 1", `a{y="1"}`, "sum by (y) (a)", "sum(a", "avg(a)", "1 > 0", `sum by (x) (b)`} {
		assert.Error(t, checkQuery(bad, served), "%s was accepted", bad)
	}
}

// scripts/doccheck checks that each alert is documented and that its runbook link resolves.
func TestAlertsAreComplete(t *testing.T) {
	t.Parallel()
	names := map[string]bool{}
	for _, r := range readAlerts(t) {
		assert.False(t, names[r.Alert], "%s is defined twice", r.Alert)
		names[r.Alert] = true
		for _, a := range []string{"summary", "description", "action", "runbook"} {
			assert.NotEmpty(t, r.Annotations[a], "%s has no %s", r.Alert, a)
		}
		if r.For != "" {
			_, err := time.ParseDuration(r.For)
			assert.NoError(t, err, r.Alert)
		}
		assert.Contains(t, []string{"critical", "warning", "info"}, r.Labels["severity"],
			"%s has invalid severity", r.Alert)
	}
}
