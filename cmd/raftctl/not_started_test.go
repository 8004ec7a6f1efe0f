package main

import (
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

type namedDriver struct {
	ID, Name        string
	SubmittedMillis int64 `json:"submitted_millis"`
}

type notStartedResult struct {
	Drivers   []namedDriver `json:"not_started"`
	Kept      int           `json:"not_started_in_history"`
	Forgotten int           `json:"completed_drivers_dropped"`
	Unknown   []string      `json:"unknown_drivers"`
}

func retainDrivers(n int) harness.Option {
	return func(cfg *config.Config) { cfg.Deploy.RetainedDrivers = n }
}

// queueDrivers leaves one killed driver and five waiting ones, and returns the latter.
func (c *realCluster) queueDrivers() []namedDriver {
	for i := range 6 {
		c.run("submit --spark-version 4.3.0 --class", fmt.Sprint("a.Job", i), "http://h/j.jar").ok()
	}
	c.run("kill driver --yes a.Job0").ok()
	return decode[struct{ Drivers []namedDriver }](c.run("drivers -o json").ok()).Drivers[:5]
}

func driverRows(drivers []namedDriver) (rows []string) {
	for _, d := range drivers {
		rows = append(rows, d.ID+" "+ctl.Time(d.SubmittedMillis), d.Name)
	}
	return rows
}

func TestRestoreNamesWaitingDrivers(t *testing.T) {
	t.Parallel()
	old := startCluster(t, 1, retainDrivers(4))
	waiting := old.queueDrivers()
	rows := driverRows(waiting)
	file := filepath.Join(t.TempDir(), "state")
	old.run("snapshot save", file).ok()
	restore := "snapshot restore --force-other-cluster " + file

	check := func(t *testing.T, c *realCluster, want notStartedResult) {
		c.await(restore+" --dry-run", ctl.ExitOK)
		c.run(restore, "--dry-run").ok(rows...).ok(fmt.Sprint("keeps ", want.Kept, " of them"))
		c.run(restore).expect(ctl.ExitRefused, rows...)
		assert.Equal(t, want, decode[notStartedResult](c.run(restore, "--dry-run -o json").ok()))
		assert.Equal(t, want, decode[notStartedResult](c.run(restore, "--yes -o json").ok("WARNING: 5 waiting")))
		c.await("drivers", ctl.ExitOK)
		assert.Equal(t, want.Kept, decode[adminapi.DriversResponse](c.run("drivers --state unknown -o json")).Total)
	}
	t.Run("into a cluster that awaits it", func(t *testing.T) {
		c := wrapCluster(t, harness.New(t, 1, awaitRestore, retainDrivers(2)))
		c.StartAll()
		check(t, c, notStartedResult{Drivers: waiting, Kept: 5})
	})
	t.Run("into a cluster that serves", func(t *testing.T) {
		check(t, startCluster(t, 1, retainDrivers(2)), notStartedResult{Drivers: waiting, Kept: 2, Forgotten: 1})
	})
	t.Run("without a response", func(t *testing.T) {
		c := startCluster(t, 1)
		target, err := url.Parse(decode[struct{ Leader adminapi.Leader }](c.run("status -o json")).Leader.WebURL)
		require.NoError(t, err)
		proxy := httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }}
		endpoint := serve(t, nil, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Get("dry_run") == "false" {
				panic(http.ErrAbortHandler)
			}
			proxy.ServeHTTP(w, r)
		})
		at(t, endpoint).run(restore, "--yes").expect(ctl.ExitError, rows...)
		c.run(restore, "--yes").ok(rows...)
	})
}

func TestRecoverNamesWaitingDrivers(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, retainDrivers(2))
	waiting := c.queueDrivers()
	c.expectConsistent(3)
	for _, m := range c.Masters {
		m.Kill()
	}
	dir := c.Masters[0].Config.DataDir
	discard := fmt.Sprint("recover --data-dir ", dir, " --discard-from ", firstIndexOf(t, dir, "SubmitDriver", 0)+1)
	discarded := decode[notStartedResult](c.run(discard, "--yes -o json").ok())
	require.Len(t, discarded.Drivers, 6, "one driver that waited, and five discarded submissions")
	assert.Equal(t, namedDriver{Name: "a.Job5", SubmittedMillis: waiting[4].SubmittedMillis}, discarded.Drivers[5])
	assert.Len(t, discarded.Unknown, 1)

	want := notStartedResult{Drivers: waiting, Kept: 2, Forgotten: 1}
	for _, d := range waiting {
		want.Unknown = append(want.Unknown, d.ID)
	}
	single := "recover --single --data-dir " + c.Masters[1].Config.DataDir
	assert.Equal(t, want, decode[notStartedResult](c.run(single, "--dry-run -o json").ok()))
	c.run(single).expect(ctl.ExitRefused, driverRows(waiting)...)
	c.run(single, "--yes").ok(driverRows(waiting)...).ok("keeps 2 of them")
}
