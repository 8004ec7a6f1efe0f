package masters

import (
	"context"

	"github.com/spf13/cobra"

	"raftmaster/cmd/internal/cli"
	"raftmaster/cmd/raftctl/internal/ctl"
)

// versionResult is the JSON output of "version".
type versionResult struct {
	cli.Build
	// Masters maps the address of each master that responded to its version.
	Masters map[string]string `json:"masters"`
}

func versionCommand(env *ctl.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "version", Short: "Print the versions of raftctl and the masters"}
	return env.Bind(cmd, func(ctx context.Context, _ string) error {
		s := ctl.ClusterStatus(env.Client.Statuses(ctx))
		r := versionResult{env.Build, map[string]string{}}
		for _, st := range s.Statuses() {
			r.Masters[st.Address] = st.Version
		}
		commit := r.Commit
		if commit == "" {
			commit = "unknown"
		}
		err := env.Print(r, func(t *ctl.Table) {
			t.Row("raftctl", r.Version)
			t.Row("commit", commit)
			t.Row("go", r.Go+" "+r.Platform)
			for _, st := range s.Statuses() {
				t.Row(st.Address, st.Version)
			}
		})
		if err != nil || !env.EndpointsGiven { // a missing master at the default endpoint is not an error
			return err
		}
		return ctl.PartialError(env, s)
	})
}
