package cli

import (
	"errors"
	"runtime/debug"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestVersionAndCommit(t *testing.T) {
	const pseudo = "0.1.1-0.20260301100000-0123456789ab+dirty"
	for _, c := range []struct {
		linkedVersion, linkedCommit, module, revision, modified string
		version, commit                                         string
	}{
		{version: "dev"},
		{module: "(devel)", version: "dev"},
		{module: "v0.1.0", revision: "0123", modified: "false", version: "0.1.0", commit: "0123"},
		{module: "v" + pseudo, revision: "0123", modified: "true", version: pseudo, commit: "0123+changes"},
		{linkedVersion: "1.2.3", linkedCommit: "abcd", module: "v0.1.0", revision: "0123", version: "1.2.3",
			commit: "abcd"},
	} {
		info := &debug.BuildInfo{
			Main: debug.Module{Version: c.module},
			Settings: []debug.BuildSetting{
				{Key: "vcs.revision", Value: c.revision}, {Key: "vcs.modified", Value: c.modified},
			},
		}
		got := buildOf(c.linkedVersion, c.linkedCommit, info)
		assert.Equal(t, c.version, got.Version, "%+v", c)
		assert.Equal(t, c.commit, got.Commit, "%+v", c)
	}
}

func TestPlainFlagError(t *testing.T) {
	fs := (&cobra.Command{Use: "x"}).Flags()
	fs.Bool("yes", false, "")
	fs.Int("n", 0, "")
	fs.Duration("wait", 0, "")
	for arg, want := range map[string]string{
		"--yes=maybe": "must be true or false", "--n=x": "must be a whole number",
		"--wait=5": "must be a time with a unit",
	} {
		err := PlainFlagError(fs.Parse([]string{arg}))
		require.ErrorContains(t, err, want, arg)
		assert.NotContains(t, err.Error(), "strconv", arg)
		assert.NotContains(t, err.Error(), "time:", arg)
	}
	other := errors.New("unknown flag: --x")
	assert.EqualError(t, PlainFlagError(other), other.Error())
}
