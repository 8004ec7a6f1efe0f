package drill

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

// withFake runs f in virtual time with a healthy fake cluster.
func withFake(t *testing.T, f func(*testing.T, *fakeCluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { f(t, newFake()) })
}

// expect calls Run or Preview and checks the outcome and that the report contains each of the texts.
func expect(
	t *testing.T, call func(context.Context, Config) (*Report, error), cfg Config, outcome string, texts ...string,
) *Report {
	t.Helper()
	r, err := call(t.Context(), cfg)
	require.NoError(t, err)
	data, err := json.MarshalIndent(r, "", " ")
	require.NoError(t, err)
	require.Equal(t, outcome, r.Outcome, "report:\n%s", data)
	for _, text := range texts {
		assert.Contains(t, string(data), text)
	}
	return r
}

// statusOf returns a function that makes the fake edit the status of one master.
func statusOf(address string, edit func(*adminapi.Status)) func(*fakeCluster) {
	return func(f *fakeCluster) {
		f.editStatus = func(at string, st *adminapi.Status) {
			if at == address {
				edit(st)
			}
		}
	}
}

func raiseAlarm(st *adminapi.Status) { st.Alarms = []adminapi.Alarm{{Text: "disk"}} }

// A test application that the old leader accepted just before the fault has exited, but the new leader still calls it.
func TestTakeoverDoesNotWaitForTestApps(t *testing.T) {
	for id, outcome := range map[string]string{"test1": Passed, "app-1": Incomplete} {
		t.Run(id, func(t *testing.T) {
			withFake(t, func(t *testing.T, f *fakeCluster) {
				f.onFault = func(string, string) {
					statusOf("b:1", func(st *adminapi.Status) {
						st.Takeover = &adminapi.Takeover{Awaited: []adminapi.Awaited{{Kind: "app", ID: id}}}
					})(f)
				}
				expect(t, Run, f.config(PauseLeader), outcome)
			})
		})
	}
}

func TestEveryKindPassesOnHealthyCluster(t *testing.T) {
	for _, kind := range append(Kinds(), All) {
		t.Run(kind, func(t *testing.T) {
			withFake(t, func(t *testing.T, f *fakeCluster) {
				want := 1
				if kind == All {
					want = len(Kinds())
				}
				r := expect(t, Run, f.config(kind), Passed)
				require.Len(t, r.Rounds, want, "rounds")
				assert.NotNil(t, r.Rounds[0].Steps.Total)
				f.checkIdle(t)
			})
		})
	}
}

func TestImpossiblePause(t *testing.T) {
	withFake(t, func(t *testing.T, f *fakeCluster) {
		f.noPause = map[string]string{"a:1": "process 1", "c:1": "process 1"}
		expect(t, Preview, f.config(PauseLeader), Refused, "pause: process 1")
		require.Empty(t, expect(t, Run, f.config(Transfer), Passed).Skipped)

		cfg := f.config(All)
		r := expect(t, Run, cfg, Passed)
		require.Equal(t, []string{"pause-leader: process 1"}, r.Skipped)
		var kinds []string
		for _, round := range r.Rounds {
			kinds = append(kinds, round.Kind)
		}
		require.Equal(t, []string{Transfer, KillLeader, Partition, SlowDisk, FullDisk, RollingRestart}, kinds)

		cfg.Random = true
		cfg.Rounds = 100
		plan := expect(t, Preview, cfg, Passed).Plan
		require.Len(t, plan, cfg.Rounds)
		require.NotContains(t, strings.Join(plan, "\n"), PauseLeader)
	})
}

func TestDamageStopsDrill(t *testing.T) {
	for want, plant := range map[string]func(*adminapi.DrillState){
		"executor a5/3 lost":       func(s *adminapi.DrillState) { drop(s, "a5/3") },
		"executor a5/3 replaced":   func(s *adminapi.DrillState) { s.Executors[1].LaunchedMillis = 500 },
		"queue applications order": func(s *adminapi.DrillState) { slices.Reverse(s.Apps) },
		"worker w2 draining":       func(s *adminapi.DrillState) { s.Workers[1].Draining = false },
	} {
		t.Run(want, func(t *testing.T) {
			withFake(t, func(t *testing.T, f *fakeCluster) {
				f.onFault = func(string, string) { f.st.StateIndex = 120; plant(&f.st) }
				cfg := f.config(KillLeader)
				cfg.Rounds = 3
				r := expect(t, Run, cfg, Damage)
				require.Len(t, r.Rounds, 1)
				var damage []string
				for _, d := range r.Rounds[0].Differences {
					if !d.Explained {
						damage = append(damage, d.Kind+" "+d.Subject+" "+d.Change)
					}
				}
				assert.Contains(t, damage, want)
				f.checkIdle(t)
			})
		})
	}
}

func TestTwoLeadersAreDamage(t *testing.T) {
	withFake(t, func(t *testing.T, f *fakeCluster) {
		statusOf("a:1", func(st *adminapi.Status) {
			st.State, st.Role, st.LeaseValid, st.Term = adminapi.StateAlive, adminapi.RoleLeader, true, 3
		})(f)
		expect(t, Run, f.config(Partition), Damage, "a:1 held a lease in term 3 after the leader of term 4 was ALIVE")
	})
}

func TestDivergentReplicasAreDamage(t *testing.T) {
	withFake(t, func(t *testing.T, f *fakeCluster) {
		statusOf("c:1", func(st *adminapi.Status) { st.StateDigest = "other" })(f)
		expect(t, Run, f.config(Transfer), Damage, `"replicas_equal": false`)
	})
}

func TestPreflightRefusals(t *testing.T) {
	type status = adminapi.Status
	for name, c := range map[string]struct {
		setup         func(*fakeCluster)
		want, outcome string
	}{
		"endpoint down": {func(f *fakeCluster) { f.down["b:1"] = true }, "no endpoint responded", Refused},
		"no leader":     {func(f *fakeCluster) { f.leader = "" }, "no leader holds", NoLeader},
		"lease expired": {statusOf("a:1", func(st *status) { st.LeaseValid = false }), "no leader holds", NoLeader},
		"master down":   {func(f *fakeCluster) { f.down["c:1"] = true }, "c:1 is unreachable", Refused},
		"no tolerance":  {func(f *fakeCluster) { f.down["c:1"] = true }, "tolerance: 2 of 3 voters", Refused},
		"death not noticed yet": {func(f *fakeCluster) {
			f.down["c:1"] = true
			statusOf("a:1", func(st *status) {
				st.Quorum.Peers[2].Reachable, st.Quorum.Reachable, st.Quorum.Tolerance = true, 3, 1
			})(f)
		}, "tolerance: 2 of 3 voters", Refused},
		"not ready":     {statusOf("c:1", func(st *status) { st.Leader = nil }), "c:1 is not ready", Refused},
		"alarm":         {statusOf("c:1", raiseAlarm), "c:1 has an alarm: disk", Refused},
		"other cluster": {statusOf("c:1", func(st *status) { st.ClusterID = "y" }), "another cluster", Refused},
		"lagging": {statusOf("a:1", func(st *status) {
			st.Quorum.Peers[2].Lag, st.Quorum.Peers[2].OutOfSync = 5000, "behind"
		}),
			"5000 entries behind", Refused},
		"no contact": {statusOf("a:1", func(st *status) { st.Quorum.Peers[1].Reachable = false }),
			"b:1 is not in contact", Refused},
		"takeover": {statusOf("a:1", func(st *status) {
			st.Takeover = &adminapi.Takeover{Awaited: make([]adminapi.Awaited, 2)}
		}), "waiting for 2 peers", Refused},
		"transfer": {statusOf("a:1", func(st *status) {
			st.Transferring = true
		}), "transfer is in progress", Refused},
		"disabled":    {func(f *fakeCluster) { f.noDrill["b:1"] = true }, "b:1: " + ErrDisabled.Error(), Refused},
		"other drill": {func(f *fakeCluster) { f.locks["c:1"] = "other" }, "c:1 is locked by ops", Refused},
		"active fault": {func(f *fakeCluster) { f.faults["c:1"] = &adminapi.DrillFault{Kind: "pause"} },
			"c:1 has an active fault: pause", Refused},
		"stale heartbeat": {func(f *fakeCluster) { f.workers[0].LastHeartbeatMillis -= 60_000 },
			"w1: no heartbeat for 60 s", Refused},
		"worker reconciling": {func(f *fakeCluster) { f.workers[0].Note = "reconciling" }, "w1: reconciling", Refused},
	} {
		t.Run(name, func(t *testing.T) {
			withFake(t, func(t *testing.T, f *fakeCluster) {
				c.setup(f)
				f.onFault = func(kind, _ string) { t.Errorf("fault %s was injected", kind) }
				locks := len(f.locks)
				expect(t, Preview, f.config(KillLeader), c.outcome, c.want)
				assert.Empty(t, expect(t, Run, f.config(KillLeader), c.outcome, c.want).Rounds)
				assert.Len(t, f.locks, locks)
			})
		})
	}
}

func TestPreflightCountsOnlyLiveWorkers(t *testing.T) {
	withFake(t, func(t *testing.T, f *fakeCluster) {
		f.workers = []adminapi.Worker{{State: "ALIVE"}, {State: "DEAD", Note: "timed out"}, {State: "DECOMMISSIONED"}}
		expect(t, Preview, f.config(KillLeader), Passed, "2 live, none at risk")
	})
}

func TestUnreachableUnwritableVoterCountsOnce(t *testing.T) {
	leader := &member{status: newFake().status("a:1")}
	leader.status.Quorum.Peers[2].Unwritable, leader.status.Quorum.Tolerance = true, 0
	s := clusterStatus{[]*member{leader, {Master: Master{NodeID: "c"}, err: context.DeadlineExceeded}}, leader}
	q := s.quorum()
	assert.Equal(t, 2, q.Reachable)
	assert.Zero(t, q.Tolerance)
}

func TestPreviewChangesNothing(t *testing.T) {
	withFake(t, func(t *testing.T, f *fakeCluster) {
		f.onFault = func(kind, _ string) { t.Errorf("fault %s was injected", kind) }
		r := expect(t, Preview, f.config(All), Passed)
		assert.Len(t, r.Plan, len(Kinds()), "want one round per kind")
		f.checkIdle(t)
	})
}

func TestMasterThatStaysDownGetsStartCommand(t *testing.T) {
	withFake(t, func(t *testing.T, f *fakeCluster) {
		f.onFault = func(_, at string) { f.down[at] = true }
		expect(t, Run, f.config(KillLeader), Incomplete, "start a:1", `"target_back": null`)
	})
}

// The outcome Refused promises that no fault was injected, so a refusal after the first round must not use it.
func TestLateRefusalIsIncomplete(t *testing.T) {
	withFake(t, func(t *testing.T, f *fakeCluster) {
		f.onFault = func(string, string) { statusOf("c:1", raiseAlarm)(f) }
		cfg := f.config(Transfer)
		cfg.Rounds = 3
		r := expect(t, Run, cfg, Incomplete)
		require.Len(t, r.Rounds, 2, "rounds")
		assert.Equal(t, Passed, r.Rounds[0].Outcome)
		assert.Equal(t, Refused, r.Rounds[1].Outcome)
	})
}

func TestRecoveryWaitsForAlarmsToClear(t *testing.T) {
	withFake(t, func(t *testing.T, f *fakeCluster) {
		const alarmTime = 3 * time.Second
		f.onFault = func(_, target string) {
			start := time.Now()
			statusOf(target, func(st *adminapi.Status) {
				if time.Since(start) < alarmTime {
					raiseAlarm(st)
				}
			})(f)
		}
		back := *expect(t, Run, f.config(FullDisk), Passed).Rounds[0].Steps.TargetBack
		assert.GreaterOrEqual(t, back, alarmTime.Milliseconds(), "the target counted as back before the alarm cleared")
	})
}

func TestNoNewLeader(t *testing.T) {
	withFake(t, func(t *testing.T, f *fakeCluster) {
		f.onFault = func(string, string) { f.leader = "" }
		expect(t, Run, f.config(KillLeader), NoLeader, "no new leader was ALIVE", "FAULT: ")
	})
}

func TestInterruptRemovesFault(t *testing.T) {
	withFake(t, func(t *testing.T, f *fakeCluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		cfg := f.config(Partition)
		cfg.Duration, cfg.Limit = time.Minute, time.Minute
		start := time.Now()
		run := func(context.Context, Config) (*Report, error) { return Run(ctx, cfg) }
		expect(t, run, cfg, Interrupted, `"compared": true`)
		assert.LessOrEqual(t, time.Since(start), 2*time.Second, "virtual time until Run returned")
		f.checkIdle(t)
	})
}

func TestSeedDeterminesRandomChoices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		choices := func() (out []string) {
			cfg := newFake().config(All)
			cfg.Random, cfg.Seed, cfg.Rounds = true, 5, 4
			for _, r := range expect(t, Run, cfg, Passed).Rounds {
				out = append(out, r.Kind+" "+r.Target.Address)
			}
			return out
		}
		a, b := choices(), choices()
		assert.Len(t, a, 4)
		assert.Equal(t, b, a, "choices with the same seed")
	})
}

func TestInvalidConfig(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"kind":     func(c *Config) { c.Kind = "melt" },
		"rounds":   func(c *Config) { c.Rounds = -1 },
		"duration": func(c *Config) { c.Duration = time.Hour },
		"delay":    func(c *Config) { c.Delay = time.Hour },
		"random":   func(c *Config) { c.Random = true },
		"client":   func(c *Config) { c.Client = nil },
		"limit":    func(c *Config) { c.Limit = -1 },
	} {
		cfg := newFake().config(Transfer)
		change(&cfg)
		_, err := Run(t.Context(), cfg)
		assert.ErrorIs(t, err, ErrUsage, "invalid %s", name)
	}
}

func TestUnknownTargetIsRefused(t *testing.T) {
	withFake(t, func(t *testing.T, f *fakeCluster) {
		cfg := f.config(Partition)
		cfg.Target = "elsewhere:7077"
		expect(t, Preview, cfg, Refused, "no voter has the ID or address", "elsewhere:7077")
		cfg.Target, cfg.Peers = "", []string{"unknown"}
		expect(t, Preview, cfg, Refused, "no voter has the ID or address")
	})
}

func TestMissingSupervisorWarning(t *testing.T) {
	withFake(t, func(t *testing.T, f *fakeCluster) {
		const warning = "no supervisor detected"
		for _, kind := range []string{KillLeader, RollingRestart} {
			r := expect(t, Preview, f.config(kind), Passed, `"detail": "WARNING: `+warning)
			assert.Contains(t, r.Plan[0], warning)
		}
		var progress []string
		cfg := f.config(KillLeader)
		cfg.Progress = func(text string) { progress = append(progress, text) }
		expect(t, Run, cfg, Passed)
		assert.Contains(t, progress[0], warning)
		f.supervisor = "systemd"
		r := expect(t, Preview, cfg, Passed)
		assert.NotContains(t, r.Plan[0], warning, "the plan warns despite a supervisor")
	})
}

func TestRestartDuringPauseIsNoted(t *testing.T) {
	withFake(t, func(t *testing.T, f *fakeCluster) {
		f.onFault = func(_, at string) { f.boots[at]++ }
		expect(t, Run, f.config(PauseLeader), Passed, "watchdog")
	})
}

// The followers can lose the leader and still not have replaced it when the fault ends, so that it carries on.
func TestLeaderThatOutlastsFaultPasses(t *testing.T) {
	withFake(t, func(t *testing.T, f *fakeCluster) {
		f.onFault = func(_, at string) {
			f.leader, f.term = "", f.term-1
			time.AfterFunc(time.Second+2*electionGrace, func() {
				f.mu.Lock()
				defer f.mu.Unlock()
				f.leader = at
			})
		}
		cfg := f.config(PauseLeader)
		cfg.Limit = time.Minute
		expect(t, Run, cfg, Passed, "too short to cause an election")
	})
}
