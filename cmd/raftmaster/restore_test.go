package main

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/node"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

// All masters lose power, and a backup is restored on a new machine with the name of the first. A job that was waiting
// is submitted again. Then the two other machines boot: they are a majority of the old cluster, in whose state the job
// still waits.
func TestOldMastersReturnAfterRestore(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	for name, fullList := range map[string]bool{"full list": true, "own address only": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startRestoreScene(t)
			first := s.submit("First")
			s.awaitDriver(first, sparkmsg.DriverRunning)
			waiting := s.submit("Waiting")
			backup := s.saveBackup()
			for _, p := range s.old {
				p.kill(t)
			}

			args := slices.Concat(s.args[0], []string{"--data-dir", t.TempDir()})
			alone := []string{"--cluster", "spark://" + s.masters[0].String(), "--await-restore"}
			restored := startProcess(t, slices.Concat(args, alone)...)
			eventually.NoError(t, "the restore", func() error {
				req := adminapi.RestoreRequest{ForceOtherCluster: true}
				_, err := testClient.Restore(t.Context(), s.urls[0], req, bytes.NewReader(backup), int64(len(backup)))
				return err
			})
			if fullList {
				restored.terminate(t, syscall.SIGTERM)
				startProcess(t, args...)
			}
			s.awaitDriver(waiting, sparkmsg.DriverUnknown)
			eventually.True(t, "the takeover", func() bool {
				st := s.status(0)
				return st.Serving() && st.Takeover == nil
			})
			s.worker.EndDriver(first, sparkmsg.DriverFinished)
			again := s.submit("Again")
			s.awaitDriver(again, sparkmsg.DriverRunning)

			returned := []*process{s.startOld(1), s.startOld(2)}
			logged := func(text string) bool {
				return strings.Contains(returned[0].log.String()+returned[1].log.String(), text)
			}
			const serving = "I have been elected leader!"
			eventually.True(t, "an election among the old masters", func() bool {
				return logged("elected, but cannot serve") || logged(serving)
			})
			require.False(t, logged(serving), "an old master serves")
			eventually.True(t, "an alarm on all masters", func() bool {
				return s.knowsOtherCluster(0) && s.knowsOtherCluster(1) && s.knowsOtherCluster(2)
			})

			// The old masters would start the waiting job on the cores that the new one frees.
			s.awaitDriver(again, sparkmsg.DriverRunning)
			s.worker.EndDriver(again, sparkmsg.DriverFinished)
			last := s.submit("Last")
			s.awaitDriver(last, sparkmsg.DriverRunning)
			want := []string{"start " + first, "start " + again, "start " + last}
			if diff := cmp.Diff(want, s.driverOrders()); diff != "" {
				t.Errorf("orders to the worker (-want +got):\n%s", diff)
			}
		})
	}
}

// restoreScene is a cluster of three processes, with a worker that has room for one driver.
type restoreScene struct {
	t       *testing.T
	args    [][]string
	urls    []string
	dirs    []string
	masters []sparkmsg.Address
	old     []*process
	worker  *testpeer.Worker
	client  *testpeer.SubmitClient
}

func startRestoreScene(t *testing.T) *restoreScene {
	s := &restoreScene{t: t}
	s.args, s.urls = clusterArgs(t)
	for i, args := range s.args {
		port, err := strconv.ParseUint(args[slices.Index(args, "--port")+1], 10, 16)
		require.NoError(t, err)
		s.masters = append(s.masters, sparkmsg.Address{Host: "127.0.0.1", Port: int32(port)})
		s.dirs = append(s.dirs, t.TempDir())
		s.old = append(s.old, s.startOld(i))
	}
	common := testpeer.Common{Host: "127.0.0.1", Masters: s.masters, WireVersion: sparkmsg.WireE}
	eventually.True(t, "three voters in sync", func() bool { return s.status(0).Quorum.Tolerance == 1 })
	var err error
	s.worker, err = testpeer.NewWorker(testpeer.WorkerConfig{
		Common: common, Cores: 1, Heartbeat: time.Second, RetryShort: time.Second, MaxTries: 500,
	})
	require.NoError(t, err)
	t.Cleanup(s.worker.Close)
	eventually.True(t, "the worker's registration", s.worker.Registered)
	s.client, err = testpeer.NewSubmitClient(testpeer.SubmitConfig{Common: common})
	require.NoError(t, err)
	t.Cleanup(s.client.Close)
	return s
}

func (s *restoreScene) startOld(i int) *process {
	return startProcess(s.t, slices.Concat(s.args[i], []string{"--data-dir", s.dirs[i]})...)
}

func (p *process) kill(t *testing.T) {
	t.Helper()
	require.NoError(t, p.cmd.Process.Kill())
	p.exitCode(t)
}

// status returns the zero Status if the master does not respond.
func (s *restoreScene) status(i int) adminapi.Status {
	st, err := testClient.Status(s.t.Context(), s.urls[i])
	if err != nil {
		s.t.Logf("%s: %v", s.urls[i], err)
	}
	return st
}

func (s *restoreScene) knowsOtherCluster(i int) bool {
	return slices.ContainsFunc(s.status(i).Alarms, func(a adminapi.Alarm) bool {
		return a.Code == string(node.AlarmPeerOtherCluster)
	})
}

// saveBackup returns a snapshot of the leader's state.
func (s *restoreScene) saveBackup() (backup []byte) {
	s.t.Helper()
	eventually.True(s.t, "a backup", func() bool {
		for i, url := range s.urls {
			if st := s.status(i); st.Serving() {
				require.NoError(s.t, testClient.Get(s.t.Context(), url, "/v1/snapshot", &backup))
				return true
			}
		}
		return false
	})
	return backup
}

func (s *restoreScene) submit(class string) (driverID string) {
	s.t.Helper()
	response, err := s.client.Submit(s.t.Context(), testpeer.DriverJob(class, 1, 64, false, s.masters...))
	require.NoError(s.t, err)
	require.True(s.t, response.Success, "submit: %s", response.Message)
	return *response.DriverID
}

// awaitDriver waits until the leader reports the state, and a running driver is on the worker.
func (s *restoreScene) awaitDriver(id string, want sparkmsg.DriverState) {
	s.t.Helper()
	eventually.True(s.t, fmt.Sprint(id, " to be ", want), func() bool {
		status, err := s.client.Status(s.t.Context(), id)
		if err != nil || status.State == nil || *status.State != want {
			return false
		}
		return want != sparkmsg.DriverRunning || slices.Contains(s.worker.Drivers(), id)
	})
}

// driverOrders lists the launches and kills that the worker has received.
func (s *restoreScene) driverOrders() (orders []string) {
	for _, e := range s.worker.Log().All() {
		switch m := e.Msg.(type) {
		case *sparkmsg.LaunchDriver:
			orders = append(orders, "start "+m.DriverID)
		case *sparkmsg.KillDriver:
			orders = append(orders, "kill "+m.DriverID)
		}
	}
	return orders
}
