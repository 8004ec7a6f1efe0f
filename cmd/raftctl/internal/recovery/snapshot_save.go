package recovery

import (
	"context"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"raftmaster/cluster/master/backup"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func saveCommand(env *ctl.Env) *cobra.Command {
	var from string
	var force bool
	cmd := &cobra.Command{
		Use:     "save FILE|-",
		Short:   "Save the cluster state to a file or standard output",
		Example: "  raftctl snapshot save state.snap",
		Long: `Save the cluster state to a file or standard output.

The file is written atomically with mode 0600. It contains the configuration of
applications and drivers, including any secrets.`,
	}
	env.Bind(cmd, func(ctx context.Context, file string) error {
		if from != "any" && from != "leader" {
			return ctl.ExitUsage.Errorf("invalid --from %q: must be leader or any", from)
		}
		file, err := checkTarget(env, file, force)
		if err != nil {
			return err
		}
		master, err := saveSource(ctx, env, from == "leader")
		if err != nil {
			return err
		}
		info, err := download(ctx, env, master.Endpoint, file)
		if err != nil {
			return env.RequestError(master.Endpoint, err)
		}
		if info.Newer {
			env.Notef("WARNING: release %s wrote a state that this raftctl cannot read, so only the checksum was "+
				"verified; upgrade raftctl to inspect or restore the snapshot", info.Release)
		}
		if file == "-" {
			env.Notef("saved index %d of cluster %s, %s, checksum ok", info.Index, info.ClusterID, ctl.Bytes(info.Size))
			return nil
		}
		r := newSnapshotResult(file, info)
		return env.Print(r, func(t *ctl.Table) {
			t.Linef("saved %s", file)
			r.table(t)
			if !info.Newer {
				t.Notef("next: test it with raftctl snapshot inspect %s --verify", adminapi.ShellQuote(file))
			}
		})
	})
	cmd.Flags().BoolVar(&force, "force", false, "replace an existing file")
	cmd.Flags().StringVar(&from, "from", "any", "leader, or any to fall back to the most up-to-date master")
	return cmd
}

// checkTarget validates the destination and resolves its path.
func checkTarget(env *ctl.Env, file string, overwrite bool) (string, error) {
	if file == "-" {
		if env.OutTTY {
			return "", ctl.ExitUsage.Errorf("stdout is a terminal: pass a file or a pipe")
		}
		return file, nil
	}
	file, err := backup.Target(file)
	if err != nil {
		return "", ctl.ExitUsage.Wrap(err)
	}
	if _, err := os.Lstat(file); err == nil && !overwrite {
		return "", ctl.ExitRefused.Errorf("%s already exists: choose another name or pass --force", file)
	}
	return file, nil
}

func saveSource(ctx context.Context, env *ctl.Env, leaderOnly bool) (*ctl.Master, error) {
	if !leaderOnly {
		src, err := env.Source(ctx)
		if err != nil {
			return nil, err
		}
		env.WarnOfBalancer(ctx)
		return src.Master, nil
	}
	leader, err := env.Leader(ctx)
	if err != nil {
		return nil, err
	}
	if err := env.CheckNoBalancer(ctx); err != nil {
		return nil, ctl.ExitNoLeader.Wrap(err)
	}
	return leader, nil
}

// download writes a master's snapshot to file and verifies its checksum. The request timeout applies to each read, not
// to the whole transfer.
func download(ctx context.Context, env *ctl.Env, endpoint, file string) (info backup.Info, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(env.Timeout, func() { cancel(context.DeadlineExceeded) })
	defer stalled.Stop()
	resp, err := env.Open(ctx, endpoint+"/v1/snapshot")
	if err != nil {
		return info, err
	}
	defer resp.Body.Close()
	progress := env.NewProgress()
	defer progress.Close()
	size, _ := strconv.ParseInt(resp.Header.Get(adminapi.HeaderSnapshotBytes), 10, 64) // only scales the progress bar
	body := progress.Reader(ctl.ReaderFunc(func(b []byte) (int, error) {
		stalled.Reset(env.Timeout)
		defer stalled.Stop() // a slow reader of standard output is not a stalled master
		return resp.Body.Read(b)
	}), "downloading", size)
	if file == "-" {
		info, err = backup.Verify(io.TeeReader(body, env))
	} else {
		info, err = backup.SaveFile(file, func(w io.Writer) error { _, err := io.Copy(w, body); return err })
	}
	if err != nil && ctx.Err() != nil {
		return info, context.Cause(ctx)
	}
	return info, err
}
