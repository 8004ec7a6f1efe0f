package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"syscall"
	"time"

	"raftmaster/cluster/ops/load"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkauth"
)

// takeoverPoll is the resolution of the failover time. Each poll makes the leader list the workers that it awaits.
const takeoverPoll = 10 * time.Millisecond

// secure registers authenticated and encrypted workers and kills their leader. The workers know only that master, so
// its successor dials each of them and performs a handshake.
func secure(ctx context.Context, o options, r *Report) error {
	r.Scale.Workers = o.workers
	auth := sparkauth.Config{Secret: rand.Text(), Engine: true, EngineVersion: 2, Cipher: sparkauth.GCM}
	opts := realspark.Options{Kind: realspark.KindRaft, Conf: map[string]string{
		"spark.authenticate":                     "true",
		"spark.authenticate.secret":              auth.Secret,
		"spark.network.crypto.enabled":           "true",
		"spark.network.crypto.authEngineVersion": "2",
		"spark.network.crypto.cipher":            string(auth.Cipher),
		"spark.network.crypto.saslFallback":      "false",
	}}
	return withCluster(o, opts, func(c *realspark.Cluster) (err error) {
		c.StartMasters()
		s := &scaleRun{ctx: ctx, out: &r.Scale, c: c}
		r.Scale.Load, err = runLoad(ctx, c, load.Config{
			Workers: o.workers,
			Auth:    auth,
			Phases:  []load.Phase{load.PhaseWorkers},
			After:   func(load.Phase) error { return s.killLeader() },
		}, "connection lost", "leader changed")
		return err
	})
}

// killLeader measures a failover, and the memory of the leaders before and after it.
func (s *scaleRun) killLeader() error {
	leader := s.c.WaitLeader()
	if err := s.awaitUsableWorkers(leader); err != nil {
		return err
	}
	if err := s.addPeakMemory("first", leader); err != nil {
		return err
	}
	standbys := s.c.Standbys(leader)
	began := time.Now()
	if err := leader.Process().Signal(syscall.SIGKILL); err != nil {
		return err
	}
	for ; time.Since(began) < timeout && s.ctx.Err() == nil; time.Sleep(takeoverPoll) {
		for _, m := range standbys {
			st, err := m.Status()
			if err != nil || st.State != adminapi.StateAlive || st.Takeover != nil {
				continue
			}
			if alive := st.Counts.WorkersByState["ALIVE"]; alive != s.out.Workers {
				return fmt.Errorf("%d of %d workers survived the failover", alive, s.out.Workers)
			}
			s.add("SIGKILL of the leader until all workers are re-attached", time.Since(began).Seconds(), "s",
				"AuthEngine 2 with GCM")
			return s.addPeakMemory("second", m)
		}
	}
	return errors.Join(s.ctx.Err(), errors.New("the workers did not re-attach to a new leader"))
}

func (s *scaleRun) addPeakMemory(which string, leader *realspark.Master) error {
	usage, err := usageOf(leader.Process().PID())
	if err == nil {
		s.add(which+" leader's peak resident memory", usage.PeakMB*(1<<20)/1e6, "MB", "")
	}
	return err
}
