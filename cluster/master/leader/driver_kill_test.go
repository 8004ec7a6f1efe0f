package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// Kills stop once the worker's report omits the driver. A killed driver that was never listed causes no exclusion.
func TestG36_WorkerReportEndsRepeatedKills(t *testing.T) {
	for name, listed := range map[string]bool{"listed before": true, "never listed": false} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			fw := w.joined(1)
			id, stays := w.submitted(), w.submitted()
			if listed {
				fw.register()
				fw.latestDrivers(id, stays)
			}
			w.killDriver(id)
			asked := len(got[*sparkmsg.MasterChanged](w.net, fw.addr))
			w.advance(killInterval + 2*time.Second)
			require.Greater(t, len(got[*sparkmsg.MasterChanged](w.net, fw.addr)), asked, "no report was requested")
			fw.schedulerDrivers(stays)
			w.advance(outcomeTimeout)
			w.wantDriver(id, fsm.DriverStateUnknown) // It may have finished before the kill arrived.
			w.wantDriver(stays, fsm.DriverStateRunning)
			kills := len(fw.driverKills())
			w.advance(3 * killInterval)
			require.Empty(t, fw.driverKills()[kills:], "KillDriver after the report")
			w.submitted()
			require.Len(t, fw.driverLaunches(), 3, "launches once the worker is schedulable again")
		})
	}
}
