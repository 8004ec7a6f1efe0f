package masterui

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

// docs/COMPATIBILITY.md promises these texts of Spark's pages.
func TestPagesHaveTheTextsThatToolsRead(t *testing.T) {
	t.Run("start-up scripts wait for the worker counts", func(t *testing.T) {
		for want, alive := range map[string]int{"0": 0, "1": 1, "1200": 1200} {
			f := newFixture(leaderStatus())
			f.state.status.Counts.WorkersByState = map[string]int{"ALIVE": alive}
			f.state.cluster.Workers = make([]adminapi.Worker, alive)
			page := f.get("/").Body.String()
			lines := regexp.MustCompile(`.*Alive Workers.*`).FindAllString(page, -1)
			require.Len(t, lines, 1, "lines with Alive Workers")
			assert.Equal(t, []string{want}, regexp.MustCompile(`\d+`).FindAllString(lines[0], -1))
			assert.Contains(t, page, "<strong>Alive Workers:</strong> "+want)
			assert.Contains(t, page, "Workers ("+want+")")
		}
	})

	t.Run("scripts find the leader by the status line", func(t *testing.T) {
		const status = `<strong>Status:</strong> (\w+)`
		assert.Equal(t, []string{"ALIVE"}, findOnPage(newFixture(leaderStatus()), "/", status))
		for name, f := range mastersThatDoNotServe() {
			assert.Equal(t, []string{"STANDBY"}, findOnPage(f, "/", status), name)
		}
	})

	// It needs exactly one link. If standbys had it too, the agent beside each master would count the same job.
	t.Run("Datadog's Spark check follows the link to an application's UI", func(t *testing.T) {
		const link = `<a [^>]*href="([^"]*)"[^>]*>Application Detail UI</a>`
		details := newDetails()
		details.apps["ended"] = adminapi.AppDetail{App: adminapi.App{ID: "ended", UIURL: "http://driver:4040"}}
		details.apps["no-ui"] = adminapi.AppDetail{App: adminapi.App{ID: "no-ui", Active: true}}
		leader := newFixture(leaderStatus())
		leader.opts.Details = details
		assert.Equal(t, []string{"http://driver:4040"}, findOnPage(leader, "/app/?appId=app-1", link))
		assert.Empty(t, findOnPage(leader, "/app/?appId=ended", link))
		assert.Empty(t, findOnPage(leader, "/app/?appId=no-ui", link))
		leader.opts.ReverseProxy = true
		assert.Equal(t, []string{"/proxy/app-1/"}, findOnPage(leader, "/app/?appId=app-1", link))
		for name, f := range mastersThatDoNotServe() {
			f.opts.Details = details
			assert.Empty(t, findOnPage(f, "/app/?appId=app-1", link), name)
		}
	})
}

func mastersThatDoNotServe() map[string]*fixture {
	forwarding := newFixture(standbyStatus())
	forwarding.opts.Forward = true
	unloaded := newFixture(standbyStatus())
	unloaded.state.status.Replaying = true
	expired := newFixture(leaderStatus())
	expired.state.status.LeaseValid = false
	return map[string]*fixture{
		"standby":                   newFixture(standbyStatus()),
		"forwarding standby":        forwarding,
		"standby without the state": unloaded,
		"leader without a lease":    expired,
	}
}

// findOnPage returns the first group of each match of the pattern.
func findOnPage(f *fixture, path, pattern string) (found []string) {
	page := f.get(path).Body.String()
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(page, -1) {
		found = append(found, match[1])
	}
	return found
}
