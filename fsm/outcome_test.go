package fsm_test

import (
	"fmt"
	"strings"
	"testing"

	"raftmaster/fsm"
)

func TestFailureOfDriverIsRecordedForItsApplication(t *testing.T) {
	const app, driver = "app-20260102030405-0000", "driver-20260102030405-0000"
	at := func(seconds int64) fsm.Meta { return fsm.Meta{NowMillis: seconds * 1000, Stamp: "20260102030405"} }
	register := func(host string, port int) fsm.Command {
		return fsm.RegisterApplication{Meta: at(5), Driver: fsm.Address{Host: host, Port: port}}
	}
	finish := func(seconds int64, state fsm.AppState) fsm.Command {
		return fsm.FinishApplication{Meta: at(seconds), AppID: app, State: state}
	}
	exit := func(state fsm.DriverState) fsm.Command {
		return fsm.DriverChanged{Meta: at(100), DriverID: driver, WorkerID: "w", State: state, Exception: "a.E\n\tat b"}
	}
	launch := func(id string) []fsm.Command {
		return []fsm.Command{
			fsm.SubmitDriver{Meta: at(1), Cores: 1, MemoryMB: 1},
			fsm.PlaceDrivers{Meta: at(1), Placements: []fsm.DriverPlacement{{DriverID: id, WorkerID: "w"}}},
		}
	}
	own := register("h", 7)
	unregister := finish(99, fsm.AppFinished)
	fail := exit(fsm.DriverStateFailed)
	loseWorker := fsm.RemoveWorker{Meta: at(100), ID: "w", Reason: "silent"}
	const (
		failed = "failed (its driver " + driver + " failed: a.E)"
		lost   = "failed (its driver " + driver + " failed: worker lost: silent)"
	)
	for _, c := range []struct {
		name       string
		commands   []fsm.Command
		wantState  fsm.AppState
		wantEvents string
	}{
		{"exception", []fsm.Command{own, unregister, fail}, fsm.AppFinished, "finished (), " + failed},
		{"late report", []fsm.Command{own, unregister, exit(fsm.DriverStateUnknown), fail}, fsm.AppFinished,
			"finished (), " + failed},
		{"worker lost, shutdown hook", []fsm.Command{own, loseWorker, finish(101, fsm.AppFinished)},
			fsm.AppFinished, lost},
		{"worker lost, timeout", []fsm.Command{own, loseWorker, finish(300, fsm.AppUnknown)}, fsm.AppUnknown, lost},
		{"worker lost, still running", []fsm.Command{own, loseWorker}, fsm.AppWaiting, ""},
		{"outlives its worker", []fsm.Command{own, loseWorker, finish(300, fsm.AppFinished)}, fsm.AppFinished,
			"finished ()"},
		{"success", []fsm.Command{own, unregister, exit(fsm.DriverStateFinished)}, fsm.AppFinished, "finished ()"},
		{"killed", []fsm.Command{own, finish(99, fsm.AppKilled), fail}, fsm.AppKilled, "killed ()"},
		{"other host", []fsm.Command{register("x", 7), unregister, fail}, fsm.AppFinished, "finished ()"},
		{"two applications", []fsm.Command{own, register("h", 8), unregister, fail}, fsm.AppFinished, "finished ()"},
		{"two drivers", append(launch("driver-20260102030405-0001"), own, unregister, fail), fsm.AppFinished,
			"finished ()"},
	} {
		t.Run(c.name, func(t *testing.T) {
			commands := []fsm.Command{fsm.RegisterWorker{
				Meta: at(1), ID: "w", Host: "h", Port: 1, Address: fsm.Address{Host: "h", Port: 1},
				Cores: 4, MemoryMB: 4096, Source: "10.0.0.1",
			}}
			commands = append(commands, launch(driver)...)
			m := fsm.NewMachine()
			var events []string
			for i, cmd := range append(commands, c.commands...) {
				r := m.Apply(uint64(i+1), 1, cmd)
				if r.Err != nil {
					t.Fatal(r.Err)
				}
				for _, e := range r.Events {
					if e.Subject == app && e.Message != "registered" {
						events = append(events, fmt.Sprintf("%s (%s)", e.Message, e.Reason))
					}
				}
			}
			if got := strings.Join(events, ", "); got != c.wantEvents {
				t.Errorf("events: %s\nwant: %s", got, c.wantEvents)
			}
			a, _ := m.View().Application(app)
			if a.State != c.wantState || a.DriverFailed != strings.Contains(c.wantEvents, "failed") {
				t.Errorf("the application is %s, DriverFailed is %t", a.State, a.DriverFailed)
			}
		})
	}
}
