package peerui

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
)

// endedDrivers is the driver table of a Spark 3.5.9 worker (WorkerPage.scala): one driver finished, one failed because
// its jar is missing, and one is running.
const endedDrivers = `<table class="table table-bordered table-sm table-striped sortable">
      <thead><th width="" class="">DriverID</th><th width="" class="">Main Class</th>
        <th width="" class="">State</th><th width="" class="">Cores</th>
        <th width="" class="">Memory</th><th width="" class="">Resources</th>
        <th width="" class="">Logs</th><th width="" class="">Notes</th></thead>
      <tbody>
        <tr>
      <td>driver-20261201010548-0000</td>
      <td>ControlApp</td>
      <td>FINISHED</td>
      <td sorttable_customkey="1">
        1
      </td>
      <td sorttable_customkey="256">
        256.0 MiB
      </td>
      <td></td>
      <td>
        <a href="http://host1:8081/logPage/?driverId=driver-20261201010548-0000&amp;logType=stdout">stdout</a>
        <a href="http://host1:8081/logPage/?driverId=driver-20261201010548-0000&amp;logType=stderr">stderr</a>
      </td>
      <td>
        
      </td>
    </tr><tr>
      <td>driver-20261201010548-0001</td>
      <td>ControlApp</td>
      <td>ERROR</td>
      <td sorttable_customkey="1">
        1
      </td>
      <td></td>
      <td>
        java.nio.file.NoSuchFileException: /jobs/a&amp;b.jar
      </td>
    </tr><tr>
      <td>driver-20261201010548-0002</td>
      <td>ControlApp</td>
      <td>RUNNING</td>
      <td>
        
      </td>
    </tr>
      </tbody>
    </table>`

func TestB215_DriverOutcomeFromWorkerPage(t *testing.T) {
	none, finished := leader.DriverOutcome{}, leader.DriverOutcome{State: fsm.DriverStateFinished}
	failed := leader.DriverOutcome{State: fsm.DriverStateError,
		Note: "java.nio.file.NoSuchFileException: /jobs/a&b.jar"}
	for name, c := range map[string]struct {
		id, page string
		want     leader.DriverOutcome
		found    bool
	}{
		"finished":          {"driver-20261201010548-0000", endedDrivers, finished, true},
		"with a note":       {"driver-20261201010548-0001", endedDrivers, failed, true},
		"running":           {"driver-20261201010548-0002", endedDrivers, none, false},
		"unknown":           {"driver-20261201010548-0003", endedDrivers, none, false},
		"prefix of an id":   {"driver-20261201010548", endedDrivers, none, false},
		"id like a regexp":  {".*", endedDrivers, none, false},
		"id with markup":    {"<td>", endedDrivers, none, false},
		"another table":     {"x", "<tr><td>x</td><td>FINISHED</td></tr>", none, false},
		"wrong column":      {"x", "<tr><td>x</td><td>FINISHED</td><td>RUNNING</td><td></td></tr>", none, false},
		"unterminated row":  {"x", "<tr><td>x</td><td>a</td><td>FINISHED</td><td></td>", none, false},
		"login page":        {"x", "<html>Sign in</html>", none, false},
		"far down the page": {"driver-20261201010548-0000", strings.Repeat(" ", 2<<20) + endedDrivers, finished, true},
		"beyond the limit": {"driver-20261201010548-0000", strings.Repeat(" ", maxWorkerPage) + endedDrivers, none,
			false},
		"empty page": {"driver-20261201010548-0000", "", none, false},
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := newTestPages(t)
			url := serve(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, c.page, "</html>") })
			end, found := fetchOutcome(t, r, url, c.id)
			assert.Equal(t, c.want, end)
			assert.Equal(t, c.found, found)
		})
	}
}

func TestUnreadableWorkerPageGivesNoOutcome(t *testing.T) {
	r, _ := newTestPages(t)
	broken := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, endedDrivers+"</html>", http.StatusInternalServerError)
	})
	cut := serve(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, endedDrivers) })
	for _, url := range []string{broken, cut, "", "ftp://host/"} {
		end, found := fetchOutcome(t, r, url, "driver-20261201010548-0000")
		assert.False(t, found, "%q gave %+v", url, end)
	}
}

func fetchOutcome(t *testing.T, r *Reader, url, id string) (end leader.DriverOutcome, found bool) {
	t.Helper()
	done := make(chan struct{})
	r.WorkerPage(localUI(url), func(page *leader.WorkerPage) {
		if page != nil {
			end, found = page.Finished[id]
		}
		close(done)
	})
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatal("the callback was not called")
	}
	return end, found
}
