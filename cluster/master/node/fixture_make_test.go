package node

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
)

var makeFixture = flag.String("make-fixture", "",
	"before loading the fixtures, add one with this name from a data directory of the current release")

const fixtureStamp = "20260102030405"

// fixtureRound returns commands of almost every type. Each round has its own workers, applications and drivers, and
// leaves records of every kind in the state.
func fixtureRound(round int) []fsm.Command {
	n := 0
	meta := func() fsm.Meta {
		n++
		return fsm.Meta{
			NowMillis: 1_767_322_000_000 + int64(round*100_000+n*1000), Stamp: fixtureStamp,
			RequestID: fmt.Sprintf("fixture-%d-%d", round, n),
		}
	}
	worker := func(i int) string { return fmt.Sprintf("worker-%s-h%d-%d", fixtureStamp, round, i) }
	app := func(i int) string { return fmt.Sprintf("app-%s-%04d", fixtureStamp, round*3+i) }
	driver := func(i int) string { return fmt.Sprintf("driver-%s-%04d", fixtureStamp, round*4+i) }
	address := func(i int) fsm.Address { return fsm.Address{Host: fmt.Sprintf("h%d", round), Port: 7000 + i} }
	register := func(i int) fsm.Command {
		return fsm.RegisterWorker{Meta: meta(), ID: worker(i), Host: address(i).Host, Port: address(i).Port,
			Address: address(i), Cores: 8, MemoryMB: 8192,
			WebUIURL: "http://h:8081", Resources: []fsm.Resource{{Name: "gpu", Addresses: []string{"0", "1"}}},
			WireVersions: 1}
	}
	cores := 4
	start := func(i int) fsm.Command {
		return fsm.RegisterApplication{Meta: meta(), Name: fmt.Sprintf("app %d", i), User: "u", UIURL: "http://h:4040",
			Driver:   fsm.Address{Host: "d", Port: 9000 + round*10 + i},
			MaxCores: &cores, DefaultCores: fsm.UnlimitedCores, DefaultProfile: fsm.Profile{MemoryMB: 1024},
			Payload: []byte(strings.Repeat("payload ", 40)), WireVersions: 1}
	}
	submit := func() fsm.Command {
		return fsm.SubmitDriver{
			Meta: meta(), Cores: 1, MemoryMB: 512, MainClass: "Main", JarURL: "file:/a.jar", Supervise: true,
			Payload: []byte(strings.Repeat("driver ", 40)), WireVersions: 1,
		}
	}
	place := func(i, on, count int) fsm.Command {
		c := fsm.PlaceExecutors{Meta: meta()}
		for range count {
			c.Placements = append(c.Placements, fsm.Placement{
				AppID: app(i), WorkerID: worker(on), Cores: 1, MemoryMB: 1024,
			})
		}
		return c
	}
	status := 1
	return []fsm.Command{
		fsm.HandOver{Meta: meta()},
		fsm.LeaderElected{Meta: meta(), NodeID: "n", Reason: "fixture", Settings: fsm.DefaultSettings()},
		register(1), register(2), register(3), register(4), start(0), start(1), start(2),
		fsm.ConfirmApplication{Meta: meta(), AppID: app(0)},
		fsm.SetTargets{
			Meta: meta(), AppID: app(0), Targets: []fsm.ProfileTarget{{Profile: fsm.Profile{MemoryMB: 1024}, Total: 3}},
		},
		place(0, 1, 3), place(1, 2, 1),
		fsm.LaunchReceipts{Meta: meta(), WorkerID: worker(1), Executors: []fsm.ExecutorKey{{AppID: app(0), ExecID: 0}}},
		fsm.ExecutorChanged{Meta: meta(), AppID: app(0), ExecID: 0, WorkerID: worker(1), State: fsm.ExecutorRunning},
		fsm.ExecutorChanged{
			Meta: meta(), AppID: app(0), ExecID: 1, WorkerID: worker(1), State: fsm.ExecutorExited, ExitStatus: &status,
		},
		fsm.KillExecutors{Meta: meta(), AppID: app(0), IDs: []int{2}},
		fsm.SetRelease{Meta: meta(), WorkerID: worker(1), Release: "4.3.0", WireVersions: 1},
		fsm.ExcludeWorker{Meta: meta(), AppID: app(1), ExecID: -1, WorkerID: worker(1), Reason: "fixture"},
		fsm.ClearExclusions{Meta: meta(), WorkerID: worker(1), AppID: app(1)},
		fsm.ExcludeWorker{Meta: meta(), AppID: app(1), ExecID: -1, WorkerID: worker(4), Reason: "fixture"},
		fsm.ReconcileWorker{
			Meta: meta(), WorkerID: worker(1), Reported: []fsm.ReportedExecutor{{
				AppID: app(0), ExecID: 0, Cores: 1, MemoryMB: 1024, State: fsm.ExecutorRunning,
			}},
		},
		fsm.SetSharing{Meta: meta(), Sharing: fsm.Sharing{On: true, GraceMillis: 15_000}},
		fsm.ReclaimExecutors{Meta: meta(), Park: []fsm.Reclaim{{Executor: fsm.ExecutorKey{AppID: app(1)}, For: app(0)}}},
		submit(), fsm.KillAllDrivers{Meta: meta()},
		submit(), fsm.RequestKillDriver{Meta: meta(), DriverID: driver(1)},
		submit(), fsm.PlaceDrivers{Meta: meta(),
			Placements: []fsm.DriverPlacement{{DriverID: driver(2), WorkerID: worker(2)}}},
		fsm.ClearCompleted{Meta: meta()},
		fsm.DriverRestarted{Meta: meta(), DriverID: driver(2), WorkerID: worker(2), Restarts: 1, Cause: "fixture"},
		fsm.DriverChanged{Meta: meta(), DriverID: driver(2), WorkerID: worker(2), State: fsm.DriverStateFinished},
		submit(),
		fsm.FinishApplication{Meta: meta(), AppID: app(2), State: fsm.AppFinished, Reason: "done"},
		fsm.MarkUndialable{Meta: meta(), WorkerID: worker(3)},
		fsm.DrainHost{Meta: meta(), Host: address(3).Host, On: true},
		fsm.DecommissionWorkers{Meta: meta(), IDs: []string{worker(4)}, Notify: true},
		fsm.RemoveWorker{Meta: meta(), ID: worker(3), Reason: "fixture"},
		register(5), fsm.RemoveWorker{Meta: meta(), ID: worker(5), Reason: "fixture"},
		fsm.ReapWorkers{Meta: meta(), IDs: []string{worker(5)}},
		fsm.RecordEvent{Meta: meta(), Event: fsm.Event{Kind: fsm.EventOperator, Subject: app(2), Actor: "ops"}},
		fsm.CheckDigest{Meta: meta()},
	}
}

// writeFixture adds a fixture. It never replaces one: the data of a published release must load forever.
func writeFixture(t *testing.T, name string) {
	m := startAll(t, 1, nil).leader()
	run := func(cmds ...fsm.Command) {
		t.Helper()
		for _, cmd := range cmds {
			_, err := m.node.commit(t.Context(), cmd)
			require.NoError(t, err, "%T", cmd)
		}
	}
	run(fsm.RaiseProtocolVersion{Version: fsm.CurrentProtocolVersion})
	var empty bytes.Buffer
	require.NoError(t, m.node.Snapshot().Write(&empty))
	require.NoError(t, m.node.RestoreSnapshot(t.Context(), empty.Bytes(), ""))
	run(fixtureRound(0)...)
	run(fsm.StageRestore{RestoreID: "unfinished", Data: []byte("RAFTMSTR")})
	require.NoError(t, m.node.TakeSnapshot(t.Context()))
	run(fixtureRound(1)...)
	view := m.node.View()
	m.kill()

	description, err := json.MarshalIndent(fixture{
		Format: raftstore.DataFormat, ProtocolVersion: view.ProtocolVersion(),
		Digest: view.Digest().String(), Totals: view.Totals(), Commands: countCommands(t, m.dir),
	}, "", "  ")
	require.NoError(t, err)
	var archive bytes.Buffer
	zipped := gzip.NewWriter(&archive)
	files := tar.NewWriter(zipped)
	require.NoError(t, os.Remove(filepath.Join(m.dir, "lock")))
	require.NoError(t, files.AddFS(os.DirFS(m.dir)))
	require.NoError(t, files.Close())
	require.NoError(t, zipped.Close())
	writeNew(t, filepath.Join(fixtureDir, name+".json"), append(description, '\n'))
	writeNew(t, filepath.Join(fixtureDir, name+".tar.gz"), archive.Bytes())
}

func writeNew(t *testing.T, path string, data []byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	require.NoError(t, err)
	_, err = f.Write(data)
	require.NoError(t, err)
	require.NoError(t, f.Close())
}
