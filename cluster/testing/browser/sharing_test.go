package browser

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
)

func TestFairSharing(t *testing.T) {
	skipUnlessFull(t)
	s, tab := startActionScene(t), Start(t)
	startApp := func(name string) *testpeer.App {
		app, err := testpeer.NewApp(testpeer.AppConfig{
			Common: testpeer.Common{Host: harness.NewHost(t), Masters: s.Addresses()},
			Name:   name, CoresPerExecutor: new(int32(1)),
		})
		require.NoError(t, err)
		t.Cleanup(app.Close)
		eventually.True(t, name+" to register", func() bool { return app.ID() != "" })
		return app
	}
	second := startApp("notebook")
	base := s.Standbys()[0].WebURL()

	signIn(tab, base+"/sharing/", readToken)
	tab.WaitText("#setting", "in the order of their arrival")
	assert.Equal(t, http.StatusForbidden, postAction(tab, "/action/sharing-on", ""), "a reader's attempt")
	tab.Follow(".account button")

	signIn(tab, base+"/sharing/", operateToken)
	tab.Check("sharing-off")
	tab.Click("#setting form button")
	confirm(tab, "raftctl sharing on --grace never", "Fair sharing is on.")
	eventually.True(t, "the second application's executors", func() bool { return len(second.Executors()) == 4 })
	tab.Open(base + "/workers/")
	tab.WaitText("main", "4 cores overcommitted")
	tab.Screenshot("sharing-workers")

	// The memory is full now, so a third application gets its share only from the others.
	tab.Open(base + "/sharing/")
	tab.Type("#overcommit", "2")
	tab.Type("#grace", "5m")
	tab.Click("#setting form button")
	tab.WaitText("dialog", "any job with a shuffle")
	tab.Screenshot("sharing-dialog")
	confirm(tab, "raftctl sharing on --grace 5m --overcommit 2", "Fair sharing is on.")
	third := startApp("visitor")
	tab.Open(base + "/apps/")
	tab.WaitText("main", "its grace period ends in")

	tab.Open(base + "/sharing/")
	tab.WaitText("#setting", "evicted after 5m")
	tab.Check("sharing-on")
	for _, p := range [][3]string{
		{"applications", "/apps/", "and 1 parked"},
		{"application", "/app/?appId=" + s.app.ID(), "PARKED"},
		{"events", "/events/", "for " + third.ID()},
	} {
		tab.Open(base + p[1])
		tab.WaitText("main", p[2])
		tab.Screenshot("sharing-" + p[0])
	}

	tab.Open(base + "/sharing/")
	tab.Click(actionButton("sharing-off"))
	confirm(tab, "Leaves 2 executors parked", "Fair sharing is off.")
}
