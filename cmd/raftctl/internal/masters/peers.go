package masters

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

const (
	peersLookup      = "raftctl peers list"
	peerPollInterval = 200 * time.Millisecond
)

var nodeIDPattern = regexp.MustCompile(`^[0-9a-f]{16}$`)

func peersCommand(env *ctl.Env) *cobra.Command {
	return ctl.ListGroup("peers", "List or change the members of the cluster",
		peersListCommand(env), peersAddCommand(env), peersRemoveCommand(env), peersPromoteCommand(env))
}

// peersResult is the JSON output of "peers list".
type peersResult struct {
	adminapi.PeersResponse
	// Sizes is keyed by node ID. Only a master itself knows its sizes, so it covers the masters in --endpoints.
	Sizes map[string]peerSizes `json:"sizes"`
}

type peerSizes struct {
	LogBytes      int64 `json:"log_bytes"`
	SnapshotBytes int64 `json:"snapshot_bytes"`
	DiskFreeBytes int64 `json:"disk_free_bytes"`
}

func peersListCommand(env *ctl.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "List the masters with their role, lag and version"}
	return env.Bind(cmd, func(ctx context.Context, _ string) error {
		src, err := env.Source(ctx)
		if err != nil {
			return err
		}
		r := peersResult{Sizes: map[string]peerSizes{}}
		if err := src.Get(ctx, "/v1/peers", &r.PeersResponse); err != nil {
			return err
		}
		for _, st := range src.Cluster.Statuses() {
			r.Sizes[st.NodeID] = peerSizes{st.LogBytes, st.SnapshotBytes, st.DiskFreeBytes}
		}
		return src.Print(r, r.table)
	})
}

func (r peersResult) table(t *ctl.Table) {
	t.Row("ADDRESS", "ROLE", "VOTER", "CONTACT", "LAST CONTACT", "LAG", "VERSION", "DATA", "NODE ID", "PROBLEM")
	for _, p := range r.Peers {
		voter := "non-member"
		if p.Member {
			voter = ctl.Cell(p.Voter)
		}
		lag := ""
		if p.Lag != adminapi.Unknown {
			lag = fmt.Sprint(p.Lag)
		}
		data := ""
		if sizes, ok := r.Sizes[p.NodeID]; ok {
			data = ctl.Bytes(sizes.LogBytes + sizes.SnapshotBytes)
		}
		t.Row(p.Address, p.Role, voter, p.Reachable, ctl.Duration(p.LastContactMillis), lag, p.Version, data, p.NodeID,
			peerProblem(p))
	}
	t.Notef("%s", r.Text())
}

// peerProblem returns the most important problem of a master, or "".
func peerProblem(p adminapi.Peer) string {
	switch {
	case p.Problem != "":
		return p.Problem
	case p.OutOfSync != "":
		return p.OutOfSync
	case p.SlowDisk:
		return fmt.Sprintf("takes %d ms per disk sync", p.SyncMillis)
	case p.PartitionedFrom != "":
		return "no link to " + p.PartitionedFrom
	}
	return ""
}

// peerChange returns the parts that all membership changes share. action and outcome are formats for the node ID and
// the address. next prints the follow-up commands.
func peerChange(
	verb string, req any, dryRun *bool, action, outcome string, next func(*ctl.Table, adminapi.PeerChange),
) ctl.Change[adminapi.PeerChange] {
	quorum := func(t *ctl.Table, c adminapi.PeerChange) {
		t.Row("Before:", c.Before.Text())
		t.Row("After:", c.After.Text())
		if c.After.Tolerance < 0 {
			t.Notef("WARNING: no quorum; the cluster is unavailable until more voters are up")
		} else if c.After.Tolerance == 0 && c.After.Voters > 1 {
			t.Notef("WARNING: losing one more master stops the cluster")
		} else if c.After.Voters == 1 && c.Before.Voters > 1 {
			t.Notef("WARNING: a single voter remains; losing it stops the cluster and can lose the state")
		}
	}
	return ctl.Change[adminapi.PeerChange]{
		Path: "/v1/peers/" + verb, Request: req, DryRun: dryRun, Lookup: peersLookup,
		Plan: func(c adminapi.PeerChange) ctl.Plan {
			return ctl.Plan{Action: fmt.Sprintf(action, c.NodeID, c.Address), Details: func(t *ctl.Table) {
				quorum(t, c)
			}}
		},
		Result: func(t *ctl.Table, c adminapi.PeerChange) {
			t.Linef(outcome, c.NodeID, c.Address)
			quorum(t, c)
			next(t, c)
		},
	}
}

func peersAddCommand(env *ctl.Env) *cobra.Command {
	var nonVoter, force bool
	var catchUp time.Duration
	cmd := &cobra.Command{
		Use:     "add HOST:PORT|NODE_ID@HOST:PORT",
		Short:   "Add a master; it becomes a voter once it has caught up",
		Example: "  raftctl peers add m4:7077 --dry-run",
	}
	env.BindChange(cmd, func(ctx context.Context, f ctl.ChangeFlags, arg string) error {
		id, address, err := parsePeer(arg)
		if err != nil {
			return err
		}
		if catchUp <= 0 || catchUp > adminapi.MaxPeerWait {
			return ctl.ExitUsage.Errorf("--wait must be positive and at most %v", adminapi.MaxPeerWait)
		}
		if id == "" {
			id, err = awaitPeer(ctx, env, address)
			if err != nil {
				return err
			}
		}
		req := adminapi.AddPeerRequest{
			NodeID: id, Address: address, Voter: !nonVoter, WaitMillis: catchUp.Milliseconds(),
		}
		role := "voter"
		if nonVoter {
			role = "non-voter"
		}
		change := peerChange("add", &req, &req.DryRun, "add %s at %s as a "+role, "%s at %s is a "+role,
			func(t *ctl.Table, _ adminapi.PeerChange) {
				t.Notef("WARNING: while %s leads, new workers and applications can join only if their master URL "+
					"lists it or the masters run with --forward", address)
				t.Notef("undo: raftctl peers remove %s", adminapi.ShellQuote(id))
				if nonVoter {
					t.Notef("next: raftctl peers promote %s", adminapi.ShellQuote(id))
				}
			})
		change.Wait = catchUp
		if !force {
			change.Check = func() error { return checkPeerExists(ctx, env, id, address) }
		}
		return change.Run(ctx, f)
	})
	cmd.Flags().BoolVar(&nonVoter, "non-voter", false, "add the master without a vote")
	cmd.Flags().BoolVar(&force, "force", false, "add it even if no master with that ID has been seen at that address")
	cmd.Flags().DurationVar(&catchUp, "wait", adminapi.DefaultPeerWait, "how long the master may take to catch up")
	return cmd
}

// parsePeer splits [NODE_ID@]HOST:PORT.
func parsePeer(arg string) (id, address string, err error) {
	id, address, hasID := strings.Cut(arg, "@")
	if !hasID {
		id, address = "", arg
	}
	_, _, err = net.SplitHostPort(address)
	if err != nil || hasID && id == "" {
		return "", "", ctl.ExitUsage.Errorf("invalid peer %q: expected HOST:PORT or NODE_ID@HOST:PORT", arg)
	}
	return id, address, nil
}

// runningMasters returns the masters that have responded, and those that they are in contact with.
func runningMasters(s ctl.ClusterStatus) (masters []adminapi.Peer) {
	for _, st := range s.Statuses() {
		masters = append(masters, adminapi.Peer{NodeID: st.NodeID, Address: st.Address})
	}
	for _, st := range s.Statuses() {
		for _, p := range st.Quorum.Peers {
			if p.Reachable {
				masters = append(masters, p)
			}
		}
	}
	return masters
}

// awaitPeer returns the node ID of the master that runs at address. It waits for up to --timeout, because that master
// has usually just been started.
func awaitPeer(ctx context.Context, env *ctl.Env, address string) (string, error) {
	deadline := time.Now().Add(env.Timeout)
	for {
		s, err := env.MemberStatus(ctx)
		if err != nil {
			return "", err
		}
		for _, p := range runningMasters(s) {
			if p.Address == address {
				return p.NodeID, nil
			}
		}
		if time.Now().After(deadline) || !wait.Sleep(ctx, peerPollInterval) {
			return "", ctl.ExitRefused.Errorf("no master has been seen at %s\nnext: start it with that address in its "+
				"--cluster, and add its web UI to --endpoints unless the other masters list it too", address)
		}
	}
}

// checkPeerExists refuses a master that is neither known to a member nor among the endpoints. A voter that does not
// exist would reduce the cluster's fault tolerance.
func checkPeerExists(ctx context.Context, env *ctl.Env, id, address string) error {
	if !nodeIDPattern.MatchString(id) {
		return ctl.ExitRefused.Errorf("invalid node ID %q: expected 16 hexadecimal digits\n"+
			"next: leave it out, or pass --force", id)
	}
	s, err := env.MemberStatus(ctx)
	if err != nil {
		return err
	}
	similar := ""
	for _, st := range s.Statuses() {
		for _, p := range append(st.Quorum.Peers, adminapi.Peer{NodeID: st.NodeID, Address: st.Address}) {
			if p.NodeID == id && p.Address == address {
				return nil
			}
			if p.NodeID == id || p.Address == address && p.NodeID != "" {
				similar = fmt.Sprintf(" (found %s at %s)", p.NodeID, p.Address)
			}
		}
	}
	return ctl.ExitRefused.Errorf("no master %s has been seen at %s%s\n"+
		"next: start that master and add its web UI to --endpoints, or pass --force", id, address, similar)
}

func peersRemoveCommand(env *ctl.Env) *cobra.Command {
	var req adminapi.RemovePeerRequest
	change := peerChange("remove", &req, &req.DryRun, "remove %s at %s", "%s at %s was removed",
		func(t *ctl.Table, c adminapi.PeerChange) {
			undo := "raftctl peers add " + adminapi.ShellQuote(c.NodeID+"@"+c.Address)
			if !c.Voter {
				undo += " --non-voter"
			}
			t.Notef("undo: %s (requires its data directory)", undo)
			if c.Reachable {
				t.Notef("next: stop the master at %s", c.Address)
			}
		})
	cmd := &cobra.Command{Use: "remove ID|ADDRESS|HOST", Short: "Remove a master from the cluster"}
	env.BindChange(cmd, func(ctx context.Context, f ctl.ChangeFlags, peer string) error {
		req.Peer = peer
		change.Peer = &req.Peer
		return change.Run(ctx, f)
	})
	cmd.Flags().BoolVar(&req.Force, "force", false,
		"remove it even if it is the leader, one voter would remain or the quorum would be lost")
	return cmd
}

func peersPromoteCommand(env *ctl.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "promote ID|ADDRESS|HOST", Short: "Promote a non-voter to a voter"}
	return env.BindChange(cmd, func(ctx context.Context, f ctl.ChangeFlags, peer string) error {
		req := adminapi.PromotePeerRequest{Peer: peer}
		change := peerChange("promote", &req, &req.DryRun, "promote %s at %s", "%s at %s is a voter",
			func(t *ctl.Table, c adminapi.PeerChange) {
				t.Notef("undo: raftctl peers remove %s; raftctl peers add %s --non-voter",
					adminapi.ShellQuote(c.NodeID), adminapi.ShellQuote(c.NodeID+"@"+c.Address))
			})
		change.Peer = &req.Peer
		return change.Run(ctx, f)
	})
}
