package recovery

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/node"
	"raftmaster/cluster/security"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/raftnet"
)

// maxDiscardedLines bounds the discarded entries that are listed in a table.
const maxDiscardedLines = 50

type recoverOptions struct {
	node.RecoverOptions
	peers, reason string
	single        bool
	tls           config.ClusterTLS
	secret        config.Secret
}

// recoverResult is the JSON output of "recover".
type recoverResult struct {
	NodeID             string   `json:"node_id"`
	ClusterID          string   `json:"cluster_id"`
	ClusterAfter       string   `json:"cluster_after"`
	Before             []string `json:"before"`
	After              []string `json:"after"`
	LastIndex          uint64   `json:"last_index"`
	Digest             string   `json:"digest"`
	Workers            int      `json:"workers"`
	ActiveApplications int      `json:"active_applications"`
	UnfinishedDrivers  int      `json:"unfinished_drivers"`
	Backup             string   `json:"backup"`
	// Reachable lists the old members that responded; none of them knows a leader.
	Reachable   []string `json:"reachable"`
	Unreachable []string `json:"unreachable"`
	DryRun      bool     `json:"dry_run"`
	// Discarded lists the entries that --discard-from removes.
	Discarded []*logEntry `json:"discarded,omitempty"`
	// AlreadyDiscarded is set if an earlier run completed the same --discard-from.
	AlreadyDiscarded bool `json:"already_discarded,omitempty"`
	// UnknownDrivers lists the IDs of the waiting drivers that become UNKNOWN, even if the history drops them.
	UnknownDrivers []string `json:"unknown_drivers,omitempty"`
	notStarted

	cut bool // LastIndex is the index of the first discarded entry
}

func recoverCommand(env *ctl.Env) *cobra.Command {
	var o recoverOptions
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Rewrite the voters or cut the log of a stopped master",
		Long: `Rewrite the voters or cut the log in the data directory of a stopped master.

Use --single on the most up-to-date survivor after a majority is permanently
lost, or --peers on every master after all addresses have changed. Use
--discard-from on every master if the same log entry is damaged or cannot be
applied on all of them; alone, it keeps the voters.

The command refuses while the directory is in use or a reachable member knows a
leader. It backs up the directory first. Unacknowledged entries may become
committed. If the masters use spark.authenticate without certificates, pass the
secret with --properties-file or _SPARK_AUTH_SECRET.`,
	}
	env.BindChange(cmd, func(ctx context.Context, f ctl.ChangeFlags, _ string) error {
		if cmd.Flags().Changed("discard-from") && o.DiscardFrom == 0 {
			return ctl.ExitUsage.Errorf("--discard-from must be the index of a log entry")
		}
		if err := o.complete(env); err != nil {
			return err
		}
		return o.run(ctx, env, f)
	})
	fs := cmd.Flags()
	fs.StringVar(&o.DataDir, "data-dir", "", dataDirUsage)
	fs.StringVar(&o.peers, "peers", "", "all new voters as NODE_ID@HOST:PORT,...; use the same list on every master")
	fs.BoolVar(&o.single, "single", false, "make this master the only voter")
	fs.StringVar(&o.Address, "address", "", "with --single, the master's new HOST:PORT (default: unchanged)")
	fs.Uint64Var(&o.DiscardFrom, "discard-from", 0, "cut the log: discard the entry with this index and all later ones")
	fs.BoolVar(&o.Force, "force", false, "skip the check for a live leader, risking a split cluster; requires --reason")
	fs.StringVar(&o.reason, "reason", "", "justification for --force, saved with the backup")
	fs.StringVar(&o.BackupDir, "backup-dir", "", "location of the backup (default: next to the data directory)")
	fs.StringVar(&o.tls.Cert, "cluster-tls-cert", "", "this master's certificate, if the masters use TLS")
	fs.StringVar(&o.tls.Key, "cluster-tls-key", "", "key of that certificate")
	fs.StringVar(&o.tls.CA, "cluster-tls-ca", "", "CA of the masters' certificates")
	return cmd
}

// complete validates the flags and fills in the rest of RecoverOptions.
func (o *recoverOptions) complete(env *ctl.Env) error {
	o.KeepVoters = !o.single && o.peers == ""
	switch {
	case o.single && o.peers != "", o.KeepVoters && o.DiscardFrom == 0:
		return ctl.ExitUsage.Errorf("specify either --single or --peers, or --discard-from")
	case o.Address != "" && !o.single:
		return ctl.ExitUsage.Errorf("--address requires --single")
	case o.Force == (strings.TrimSpace(o.reason) == ""):
		return ctl.ExitUsage.Errorf("--force and --reason must be used together; a cluster that splits cannot " +
			"be rejoined")
	case o.Address != "":
		address, err := parseAddress("--address", o.Address)
		if err != nil {
			return err
		}
		o.Address = address.String()
	case o.peers != "":
		members, err := parseMembers(o.peers)
		if err != nil {
			return err
		}
		o.Members = members
	}
	o.Logger = hclog.NewNullLogger()
	spark, err := env.SparkSettings(nil)
	if err != nil {
		return err
	}
	o.secret = spark.Security.Secret
	if o.tls.On() || o.secret != "" {
		o.TLSAt = o.security
	}
	return checkDataDir(o.DataDir)
}

// parseMembers parses the value of --peers.
func parseMembers(list string) ([]node.Member, error) {
	var members []node.Member
	seen := map[string]bool{}
	for entry := range strings.SplitSeq(list, ",") {
		id, text, _ := strings.Cut(strings.TrimSpace(entry), "@")
		address, err := parseAddress("--peers", text)
		m := node.Member{NodeID: id, Address: address.String()}
		if err != nil || id == "" || seen[id] || seen[m.Address] {
			return nil, ctl.ExitUsage.Errorf("invalid --peers entry %q: expected a unique NODE_ID@HOST:PORT\n"+
				"next: list the IDs with --single --dry-run", entry)
		}
		seen[id] = true
		seen[m.Address] = true
		members = append(members, m)
	}
	return members, nil
}

// security returns the credentials with which the master at address contacts the other members.
func (o *recoverOptions) security(address string) (*raftnet.Security, error) {
	self, err := parseAddress("--address", address)
	if err != nil {
		return nil, err
	}
	s, err := security.ForTool(o.tls, o.secret, self)
	if err != nil {
		return nil, ctl.ExitUsage.Wrap(err)
	}
	return s, nil
}

func (o *recoverOptions) run(ctx context.Context, env *ctl.Env, f ctl.ChangeFlags) error {
	report, preview, err := o.recover(ctx, true)
	if err != nil {
		return err
	}
	if report.AlreadyDiscarded {
		preview.DryRun = f.DryRun
		return env.Print(preview, func(t *ctl.Table) {
			t.Linef("The log in %s was already discarded from entry %d on; nothing was changed",
				o.DataDir, o.DiscardFrom)
			t.Row("New cluster ID:", report.ClusterAfter)
			t.Notef("to list the drivers that were not started, use --dry-run on the first run's backup")
		})
	}
	if o.DiscardFrom != 0 {
		err := node.DumpLog(o.DataDir, o.DiscardFrom, 0, o.Logger, func(l node.LogEntry) error {
			preview.Discarded = append(preview.Discarded, newLogEntry(l, false))
			if c, ok := l.Detail.(fsm.SubmitDriver); ok {
				preview.Drivers = append(preview.Drivers, waitingDriver{Name: c.Name, SubmittedMillis: c.NowMillis})
			}
			return nil
		})
		if err != nil {
			return dataDirError(err)
		}
	}
	if warning := o.lostWritesWarning(report); warning != "" && f.Yes && !f.DryRun {
		env.Notef("WARNING: %s", warning) // --yes skips the plan and its warnings
	}
	return f.Do(o.plan(report, preview), func() error {
		report, r, err := o.recover(ctx, false)
		if err != nil {
			if report.Backup != "" {
				preview.noteAfterFailure(env)
			}
			return err
		}
		if o.Force {
			if err := os.WriteFile(filepath.Join(r.Backup, "forced.txt"), []byte(o.reason+"\n"), 0o600); err != nil {
				env.Notef("WARNING: save --reason: %v", err)
			}
		}
		r.Discarded = preview.Discarded
		r.notStarted = preview.notStarted
		defer r.warn(env)
		return env.Print(r, func(t *ctl.Table) {
			r.table(t)
			o.nextSteps(t, report)
		})
	})
}

func (o *recoverOptions) plan(report node.RecoverReport, preview recoverResult) ctl.Plan {
	plan := ctl.Plan{Details: preview.table, JSON: preview}
	var warnings []string
	if o.DiscardFrom != 0 {
		plan.Action = fmt.Sprintf("discard the log from entry %d on in %s", o.DiscardFrom, o.DataDir)
	} else {
		plan.Action = "rewrite the voters in " + o.DataDir
		warnings = append(warnings, fmt.Sprintf("all entries up to index %d become committed", report.LastIndex))
	}
	if len(report.Unreachable) > 0 {
		warnings = append(warnings, "make sure that the unreachable masters are not running")
	}
	warnings = append(warnings, o.lostWritesWarning(report))
	plan.Warning = ctl.Notes(warnings...)
	return plan
}

// lostWritesWarning says how acknowledged changes can be lost, or returns "" if there is no better choice.
func (o *recoverOptions) lostWritesWarning(report node.RecoverReport) string {
	switch {
	case o.DiscardFrom != 0:
		return "the discarded changes are lost even if they were acknowledged, and processes that they started " +
			"will be killed"
	case report.MayLoseWrites():
		return "if the survivors' last indexes differ, acknowledged changes may be lost: use --single on the highest " +
			"instead"
	}
	return ""
}

func (o *recoverOptions) recover(ctx context.Context, dryRun bool) (node.RecoverReport, recoverResult, error) {
	o.DryRun = dryRun
	report, err := node.Recover(ctx, o.RecoverOptions)
	if err != nil {
		return report, recoverResult{}, recoverError(report, err)
	}
	waiting := findNotStarted(report.Replayed, report.Rewound)
	return report, recoverResult{
		NodeID:             report.NodeID,
		ClusterID:          report.ClusterID,
		ClusterAfter:       report.ClusterAfter,
		Before:             memberNames(report.Before),
		After:              memberNames(report.After),
		LastIndex:          report.LastIndex,
		Digest:             report.Digest,
		Workers:            report.Workers,
		ActiveApplications: report.Active,
		UnfinishedDrivers:  report.Drivers,
		Backup:             report.Backup,
		Reachable:          append([]string{}, report.Reachable...),
		Unreachable:        append([]string{}, report.Unreachable...),
		DryRun:             dryRun,
		AlreadyDiscarded:   report.AlreadyDiscarded,
		UnknownDrivers:     waiting.ids(),
		notStarted:         waiting,
		cut:                o.DiscardFrom != 0,
	}, nil
}

// recoverError adds to err what has become of the data directory.
func recoverError(report node.RecoverReport, err error) error {
	outcome := "nothing was changed"
	if report.Backup != "" {
		outcome = "the original directory is saved in " + report.Backup
	}
	if len(report.Before) > 0 {
		outcome += "; current members: " + ctl.List(memberNames(report.Before))
	}
	return fmt.Errorf("%w\n%s", dataDirError(err), outcome)
}

// memberNames formats members as NODE_ID@HOST:PORT. The result is never nil.
func memberNames(members []node.Member) []string {
	names := []string{}
	for _, m := range members {
		names = append(names, m.NodeID+"@"+m.Address)
	}
	return names
}

func (r recoverResult) table(t *ctl.Table) {
	r.list(t)
	t.Row("Node:", r.NodeID)
	t.Row("Old cluster ID:", r.ClusterID)
	t.Row("New cluster ID:", r.ClusterAfter)
	t.Row("Old voters:", ctl.List(r.Before))
	t.Row("New voters:", ctl.List(r.After))
	if r.cut {
		t.Row("Last kept entry:", r.LastIndex-1)
	} else {
		t.Row("Last index:", r.LastIndex)
	}
	t.Field("State:", "%s, %s, %s; digest %s", ctl.Count(r.Workers, "worker"),
		ctl.Count(r.ActiveApplications, "active application"), ctl.Count(r.UnfinishedDrivers, "unfinished driver"),
		r.Digest)
	r.countRow(t)
	t.Row("Reachable:", ctl.List(r.Reachable))
	t.Row("Unreachable:", ctl.List(r.Unreachable))
	if r.Backup != "" {
		t.Row("Backup:", r.Backup)
	}
	if len(r.Discarded) == 0 {
		return
	}
	t.Field("Discarded:", "entries %d to %d", r.Discarded[0].Index, r.Discarded[len(r.Discarded)-1].Index)
	for _, e := range r.Discarded[:min(len(r.Discarded), maxDiscardedLines)] {
		e.line(t)
	}
	if more := len(r.Discarded) - maxDiscardedLines; more > 0 {
		t.Notef("and %d more; -o json lists them all", more)
	}
}

func (o *recoverOptions) nextSteps(t *ctl.Table, r node.RecoverReport) {
	var list []string
	for _, m := range r.After {
		list = append(list, m.Address)
	}
	addresses := strings.Join(list, ",")
	if o.single {
		t.Notef("next: start the master %s with --data-dir %s and its other usual flags, then follow "+
			"docs/operations/backup.md#add-the-other-masters", addresses, adminapi.ShellQuote(o.DataDir))
		t.Notef("Never start a lost master on its old data directory.")
		return
	}
	flags := ""
	if o.peers != "" {
		flags += " --peers " + adminapi.ShellQuote(o.peers)
	}
	if o.DiscardFrom != 0 {
		flags += fmt.Sprint(" --discard-from ", o.DiscardFrom)
	}
	t.Notef(`next:
  1. On every other master, run raftctl recover --data-dir DIR%s
     and check that it reports the new cluster ID %s.
  2. Start each master with --data-dir DIR, --cluster %s and its other usual flags.
  3. Run raftctl health and raftctl hash.`, flags, r.ClusterAfter, adminapi.ShellQuote("spark://"+addresses))
}
