package masters

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

const hashPollInterval = 100 * time.Millisecond

// hashResult is the JSON output of "hash".
type hashResult struct {
	// Same is true if every member responded and all digests are equal.
	Same bool `json:"same"`
	// Index is the log index at which the states were compared, or 0 if there was no common one.
	Index   uint64               `json:"state_index"`
	Masters []masterHash         `json:"masters"`
	Errors  []ctl.EndpointResult `json:"errors"`
}

// masterHash holds the compared digest of one master, or its latest if there was no common index.
type masterHash struct {
	Node     string `json:"node"`
	NodeID   string `json:"node_id"`
	Endpoint string `json:"endpoint"`
	Index    uint64 `json:"state_index"`
	Digest   string `json:"state_digest"`
}

func hashCommand(env *ctl.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "hash", Short: "Compare the state digests of all masters"}
	return env.Bind(cmd, func(ctx context.Context, _ string) error {
		// A busy cluster is rarely at one index everywhere, so poll until every master has reported the same one.
		seen := digests{}
		for deadline := time.Now().Add(env.Timeout); ; {
			s, err := env.MemberStatus(ctx)
			if err != nil {
				return err
			}
			if index, ok := seen.add(s.Statuses()); ok || time.Now().After(deadline) {
				return reportHashes(env, s, index, seen[index], ok)
			}
			if !wait.Sleep(ctx, hashPollInterval) {
				return ctx.Err()
			}
		}
	})
}

// digests holds the reported state digests by log index and node ID.
type digests map[uint64]map[string]string

// add records the statuses and returns the highest index that all of these masters have reported so far.
func (d digests) add(statuses []adminapi.Status) (common uint64, ok bool) {
	for _, st := range statuses {
		if !st.StateKnown() {
			continue
		}
		if d[st.StateIndex] == nil {
			d[st.StateIndex] = map[string]string{}
		}
		d[st.StateIndex][st.NodeID] = st.StateDigest
	}
	for index, byNode := range d {
		missing := func(st adminapi.Status) bool { _, found := byNode[st.NodeID]; return !found }
		if !slices.ContainsFunc(statuses, missing) {
			common = max(common, index)
			ok = true
		}
	}
	return common, ok
}

func reportHashes(env *ctl.Env, s ctl.ClusterStatus, index uint64, byNode map[string]string, common bool) error {
	r := hashResult{Index: index, Errors: ctl.Failures(s)}
	for _, m := range s {
		h := masterHash{m.Value.Address, m.Value.NodeID, m.Endpoint, m.Value.StateIndex, m.Value.StateDigest}
		if common {
			h.Index = index
			h.Digest = byNode[h.NodeID]
		}
		if !m.Value.StateKnown() && !common {
			h.Digest = ""
		}
		if m.Err == nil {
			r.Masters = append(r.Masters, h)
		}
	}
	problem := ctl.PartialError(env, s)
	if !common {
		problem = ctl.ExitTimeout.Errorf("the masters reported no common index within %v\n"+
			"next: check raftctl status, and retry with a longer --timeout or under less load", env.Timeout)
	} else if slices.ContainsFunc(r.Masters, func(h masterHash) bool { return h.Digest != r.Masters[0].Digest }) {
		problem = ctl.ExitUnhealthy.Errorf("the states differ at log index %d\n"+
			"next: keep all data directories for analysis", index)
	}
	if conflict := s.Conflict(); conflict != nil {
		problem = conflict
	}
	r.Same = problem == nil
	if err := env.Print(r, r.table); err != nil {
		return err
	}
	return problem
}

func (r hashResult) table(t *ctl.Table) {
	t.Row("MASTER", "INDEX", "DIGEST", "ENDPOINT")
	for _, h := range r.Masters {
		t.Row(h.Node, h.Index, h.Digest, h.Endpoint)
	}
	if r.Same {
		t.Linef("\n%s, equal states", ctl.Count(len(r.Masters), "master"))
	}
}
