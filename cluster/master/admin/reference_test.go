package admin_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/certtest"
	"raftmaster/transport/web/workerui"
)

var update = flag.Bool("update", false, "rewrite the tables of "+referencePath)

const referencePath = "../../../docs/reference/metrics.md"

var (
	// family matches the HELP and TYPE lines of a metric, and the labels of its first sample.
	family    = regexp.MustCompile(`(?m)^# HELP (raftmaster_\w+) (.*)\n# TYPE \w+ (\w+)\n\w+(\{.*\})?`)
	labelName = regexp.MustCompile(`[{,](\w+)="`)
)

// metricsTable formats a scrape as a Markdown table. It omits the metrics of hashicorp/raft, which come and go.
func metricsTable(scrape []byte) string {
	rows := map[string]string{}
	for _, m := range family.FindAllStringSubmatch(string(scrape), -1) {
		name, help, kind := m[1], m[2], m[3]
		var labels []string
		for _, l := range labelName.FindAllStringSubmatch(m[4], -1) {
			if l[1] != "le" {
				labels = append(labels, l[1])
			}
		}
		if len(labels) > 0 {
			name += "{" + strings.Join(labels, ",") + "}"
		}
		if !strings.HasPrefix(name, "raftmaster_raft_") {
			rows[m[1]] = fmt.Sprintf("| `%s` | %s | %s |\n", name, kind, help)
		}
	}
	table := "| Metric | Type | Description |\n| --- | --- | --- |\n"
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		table += rows[name]
	}
	return table
}

// scrapeMaster returns the metrics of a leader with every optional feature enabled.
func scrapeMaster(t *testing.T) []byte {
	ca := certtest.New(t, "ca")
	c := harness.Start(t, 3, harness.WithREST, func(cfg *config.Config) {
		cfg.ClusterTLS.Cert, cfg.ClusterTLS.Key, cfg.ClusterTLS.CA = ca.Write(t.TempDir(),
			ca.Issue(nil, cfg.AdvertiseHost))
		cfg.Snapshots.Dir = t.TempDir()
	})
	var client adminapi.Client
	var scrape []byte
	// Labeled metrics exist only once they have a value, so cause a REST request and a commit.
	eventually.NoError(t, "all labeled metrics", func() error {
		m := c.Leader()
		err := errors.Join(
			client.Get(t.Context(), "http://"+m.RESTHostPort(), "/v1/submissions/readyz", &scrape),
			client.Post(t.Context(), m.WebURL(), "/v1/clear", adminapi.ClearRequest{}, &scrape),
			client.Get(t.Context(), m.WebURL(), "/metrics", &scrape))
		for _, name := range []string{"rest_requests_total", "commit_duration_seconds", "peer_lag_entries"} {
			if err == nil && !bytes.Contains(scrape, []byte(name)) {
				err = fmt.Errorf("%s is missing", name)
			}
		}
		return err
	})
	return scrape
}

type workerWithGPU struct{}

func (workerWithGPU) View() workerui.View {
	return workerui.View{Resources: []workerui.Resource{{Name: "gpu", Addresses: []string{"0"}}}}
}

func scrapeWorker(t *testing.T) []byte {
	w := httptest.NewRecorder()
	h := workerui.NewHandler(workerui.Options{WorkDir: t.TempDir(), Log: hclog.NewNullLogger()}, workerWithGPU{})
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	require.Equal(t, http.StatusOK, w.Code, "worker /metrics: %s", w.Body)
	return w.Body.Bytes()
}

// promtool check metrics, which runs promlint, has no findings.
func TestMetricNamesFollowConventions(t *testing.T) {
	// Raft's metrics go to the master that was started last, so only a single master is sure to have a leader's.
	single := harness.Start(t, 1)
	var withRaft []byte
	eventually.True(t, "the metrics of a Raft leader", func() bool {
		err := new(adminapi.Client).Get(t.Context(), single.Leader().WebURL(), "/metrics", &withRaft)
		return err == nil && bytes.Contains(withRaft, []byte("raftmaster_raft_commit"))
	})
	for _, scrape := range [][]byte{withRaft, scrapeMaster(t), scrapeWorker(t)} {
		problems, err := promlint.New(bytes.NewReader(scrape)).Lint()
		require.NoError(t, err)
		assert.Empty(t, problems)
	}
}

// The tables of docs/reference/metrics.md list exactly the metrics that masters and workers serve.
func TestG76_MetricsAreDocumented(t *testing.T) {
	data, err := os.ReadFile(referencePath)
	require.NoError(t, err)
	want := string(data)
	for section, scrape := range map[string][]byte{"master": scrapeMaster(t), "worker": scrapeWorker(t)} {
		begin, end := "<!-- begin "+section+" -->\n", "<!-- end "+section+" -->\n"
		before, rest, _ := strings.Cut(want, begin)
		_, after, found := strings.Cut(rest, end)
		require.True(t, found, "%s has no markers for the %s table", referencePath, section)
		want = before + begin + metricsTable(scrape) + end + after
	}
	if *update {
		require.NoError(t, os.WriteFile(referencePath, []byte(want), 0o644))
	} else if diff := cmp.Diff(string(data), want); diff != "" {
		t.Errorf("%s is out of date; run this test with -update (-file +served):\n%s", referencePath, diff)
	}
}
