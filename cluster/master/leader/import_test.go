package leader

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/sparkmsg"
)

// The recordings have two workers, one with three GPUs, an application and two drivers.
func TestImportRecordedMasterState(t *testing.T) {
	for _, release := range []string{"3.5.9", "4.3.0"} {
		stream, err := os.ReadFile("../../../transport/spark/sparkmsg/testdata/master-" + release + "/master-state.bin")
		require.NoError(t, err)
		decoded, err := sparkmsg.Decode(stream)
		require.NoError(t, err)
		cfg := Config{Masters: []sparkmsg.Address{{Host: "127.17.0.1", Port: 17077}, {Host: "added", Port: 1}}}
		im, err := cfg.ImportState(decoded.Msg.(*sparkmsg.MasterStateResponse), time.Now())
		require.NoError(t, err)
		snapshot, err := im.Snapshot(0)
		n := snapshot.View().Totals()
		require.NoError(t, err, release)
		require.Equal(t, 2, n.Workers.Alive, release)
		require.Equal(t, 1, n.AppsWaiting, release)
		require.Equal(t, 2, n.DriversWaiting, release)
		_, err = sparkmsg.ParseApplicationDescription(im.Applications[0].Payload)
		assert.NoError(t, err)
		assert.Len(t, append(im.Workers[0].Resources, im.Workers[1].Resources...)[0].Addresses, 3,
			"%s: resources", release)
		assert.LessOrEqual(t, im.Drivers[0].ID, im.Drivers[1].ID, "%s: the drivers are not in queue order", release)
		for _, d := range im.Drivers {
			desc, err := sparkmsg.ParseDriverDescription(d.Payload)
			require.NoError(t, err, "%s: driver %s lacks the new master", release, d.ID)
			assert.Contains(t, strings.Join(desc.Command.JavaOpts, " "), ",added:1",
				"%s: driver %s lacks the new master", release, d.ID)
		}
	}
}
