package main

import (
	"fmt"
	"net/http"
	"testing"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

const newNodeID = "d4d4d4d4d4d4d4d4"

// announce makes the leader aware of a new master at d:7077.
func announce(c fakeCluster) {
	c[0].status.Quorum.Peers = append(c[0].status.Quorum.Peers, adminapi.Peer{NodeID: newNodeID, Address: "d:7077"})
}

func TestAdviceQuotesArguments(t *testing.T) {
	t.Parallel()
	_, s := newFakeCluster(t)
	s.run("drain hostile").ok("undo: raftctl undrain 'h$(id)'")
	s.run("drain hostile --wait --poll 1m --wait-timeout 50ms").
		expect(ctl.ExitTimeout, "--search 'h$(id)', or raftctl undrain 'h$(id)'")
	s.run("kill driver d$(id) --yes").ok("raftctl driver-status 'd$(id)' --wait")
}

// Every command that changes something reaches the leader through a standby, supports --dry-run and -o json, and
// prompts unless it is harmless.
func TestG71_Changes(t *testing.T) {
	t.Parallel()
	const added = "{NodeID:" + newNodeID + " Address:d:7077 Voter:%t WaitMillis:%d DryRun:false}"
	for line, test := range map[string]struct {
		prompt, request string
		output          []string
	}{
		"kill app app-1": {"this cannot be undone\nKill app app-1 (Pi; RUNNING; 1 executor, 4 cores)?",
			"{Kind:app ID:app-1 DryRun:false}", []string{"killed app-1"}},
		"kill app finished": {"", "{Kind:app ID:finished DryRun:false}", []string{"killed finished"}},
		"kill driver driver-1": {"Kill driver driver-1 (Pi; RUNNING)?",
			"{Kind:driver ID:driver-1 DryRun:false}", []string{"killed driver-1", "raftctl driver-status driver-1"}},
		"drain w --idle-only": {"", "{Worker:w On:true IdleOnly:true DryRun:false}",
			[]string{"w (1 executor, 2 drivers) is draining", "undo: raftctl undrain h"}},
		"undrain w --idle-only": {"", "{Worker:w On:false IdleOnly:false DryRun:false}",
			[]string{"undrained", "undo: raftctl drain h"}},
		"undrain decommissioned": {"", "{Worker:decommissioned On:false IdleOnly:false DryRun:false}",
			[]string{"never receives new work"}},
		"decommission w1": {"Decommission w1, w2 (1 executor, 0 drivers)?", "{Worker:w1 Hosts:[] DryRun:false}",
			[]string{"w1 (1 executor, 0 drivers) decommissioned",
				"w2 (0 executors, 0 drivers) was already decommissioned"}},
		"decommission --host h1 --host h2": {"cannot be undone", "{Worker: Hosts:[h1 h2] DryRun:false}", nil},
		"compat clear w --app app-1": {"", "{Worker:w AppID:app-1 DryRun:false}",
			[]string{"cleared exclusions of w: app-1 (Pi), drivers (Spark 4.3)"}},
		"clear": {"Clear 1 completed application and 2 completed drivers?",
			"{DryRun:false}", []string{"cleared 1 completed"}},
		"upgrade finalize": {"can be rolled back afterwards\nRaise the protocol version from 1 to 2?", "{DryRun:false}",
			[]string{"the cluster uses protocol version 2"}},
		"transfer-leadership --to B": {"Transfer leadership from a:7077 to b:7077?", "{To:b:7077 DryRun:false}",
			[]string{"b:7077 is the leader, term 8, after 12 ms", "undo: raftctl transfer-leadership --to a:7077"}},
		"peers add " + newNodeID + "@d:7077 --wait 90s": {"Add " + newNodeID + " at d:7077 as a voter?",
			fmt.Sprintf(added, true, 90000),
			[]string{"d:7077 is a voter", "Before: 3 of 3 voters", "After: 4 of 4 voters",
				"undo: raftctl peers remove " + newNodeID}},
		"peers add " + newNodeID + "@d:7077 --non-voter": {"as a non-voter?", fmt.Sprintf(added, false, 60000),
			[]string{"is a non-voter", "next: raftctl peers promote " + newNodeID}},
		"peers remove c --force": {"losing one more master stops the cluster\nRemove n3 at c:7077?",
			"{Peer:c:7077 Force:true DryRun:false}",
			[]string{"n3 at c:7077 was removed", "undo: raftctl peers add n3@c:7077", "stop the master at c:7077"}},
		"peers promote " + newNodeID: {"Promote n4 at d:7077?", "{Peer:" + newNodeID + " DryRun:false}",
			[]string{"n4 at d:7077 is a voter",
				"undo: raftctl peers remove n4; raftctl peers add n4@d:7077 --non-voter"}},
	} {
		t.Run(line, func(t *testing.T) {
			c, _ := newFakeCluster(t)
			announce(c)
			s := at(t, c[1].url)
			s.run(line, "--dry-run").ok("Dry run: would ", "nothing was changed")
			confirm := ""
			if test.prompt != "" {
				s.run(line).expect(ctl.ExitRefused, test.prompt, "--yes", "--dry-run")
				s.typing("n\n").run(line).expect(ctl.ExitRefused, test.prompt, "[y/N]", "nothing was changed")
				confirm = "--yes"
			}
			c[0].expectChanges(t)
			s.run(line, confirm).ok(test.output...)
			c[0].expectChanges(t, test.request)
			decode[map[string]any](s.run(line, "--yes -o json").ok(`"dry_run": false`))
		})
	}
}

func TestConfirmationReplies(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	for _, reply := range []string{"\n", "n\n", "", "yep\n"} {
		s.typing(reply).run("clear").expect(ctl.ExitRefused, "canceled")
		c[0].expectChanges(t)
	}
	for _, reply := range []string{"y\n", "YES\n"} {
		s.typing(reply).run("clear").ok("cleared")
		c[0].expectChanges(t, "{DryRun:false}")
	}
}

// The leader's error code determines the exit code, and a rejected change never reaches the prompt.
func TestG71_RejectedChanges(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	for code, want := range map[string]ctl.ExitCode{
		adminapi.CodeRefused: ctl.ExitRefused, adminapi.CodeNotLeader: ctl.ExitNoLeader,
		adminapi.CodeNoLeader: ctl.ExitNoLeader,
		adminapi.CodeTimeout:  ctl.ExitTimeout, adminapi.CodeBadRequest: ctl.ExitUsage,
		adminapi.CodeInternal: ctl.ExitError,
		adminapi.CodeNotFound: ctl.ExitError,
	} {
		c[0].onChange = func(bool) error { return adminapi.Errorf(code, "the reason") }
		hint := ""
		if code == adminapi.CodeNotFound {
			hint = "list the IDs with raftctl"
		}
		for _, line := range []string{"transfer-leadership", "peers add x@d:1", "peers remove x",
			"kill app a", "drain w"} {
			s.run(line).expect(want, "the reason", hint).lacks("--dry-run")
		}
	}
}

func TestChangeWithUnknownOutcome(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	c[0].onChange = func(dryRun bool) error {
		if !dryRun {
			panic(http.ErrAbortHandler) // as if the master had been killed
		}
		return nil
	}
	s.run("kill app a --yes").expect(ctl.ExitError, "may still be applied; check with raftctl apps")

	c, s = newFakeCluster(t)
	c[0].onChange = func(dryRun bool) error {
		if !dryRun {
			<-t.Context().Done()
		}
		return nil
	}
	s.await("transfer-leadership --yes --timeout 300ms", ctl.ExitTimeout, "timed out", "may still be applied")
}

func TestPeersAddRefusesUnknownMaster(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	announce(c)
	for peer, want := range map[string]string{
		"n4@d:7077":               "invalid node ID",
		"D4D4D4D4D4D4D4D4@d:7077": "invalid node ID",
		newNodeID + "f@d:7077":    "invalid node ID",
		newNodeID + "@e:7077":     "(found " + newNodeID + " at d:7077)",
		"eeeeeeeeeeeeeeee@d:7077": "(found " + newNodeID + " at d:7077)",
		"eeeeeeeeeeeeeeee@e:7077": "no master eeeeeeeeeeeeeeee has been seen",
	} {
		s.run("peers add --yes", peer).expect(ctl.ExitRefused, want, "--force")
		s.run("peers add --dry-run", peer).expect(ctl.ExitRefused, want)
	}
	c[0].expectChanges(t)
	s.run("peers add e:7077 --yes --timeout 1s").expect(ctl.ExitRefused, "no master has been seen at e:7077")
	s.run("peers add n4@e:7077 --yes --force").ok()
	s.run("peers list").ok("d:7077 - non-member")
}

func TestAmbiguousHost(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	c[0].status.Quorum.Peers[2].Address = "b:7177"
	s.run("transfer-leadership --to b --yes").expect(ctl.ExitUsage, "specify one of b:7077, b:7177")
}
