package security

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/capability"
)

// The openssl commands in docs/operations/security.md produce certificates that a master accepts.
func TestDocumentedCertificates(t *testing.T) {
	capability.NeedProgram(t, "openssl")
	doc, err := os.ReadFile("../../docs/operations/security.md")
	require.NoError(t, err)
	_, rest, found := strings.Cut(string(doc), "<!-- certificates -->\n```bash\n")
	script, _, ended := strings.Cut(rest, "\n```\n")
	require.True(t, found, "security.md has no certificates block")
	require.True(t, ended, "the certificates block of security.md does not end")
	dir := t.TempDir()
	cmd := exec.Command("bash", "-e", "-c", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	in := func(name string) string { return filepath.Join(dir, name) }
	for _, m := range []string{"a", "b", "c"} {
		cfg := config.Config{AdvertiseHost: m, Port: 7077}
		cfg.ClusterTLS.TLSFiles = config.TLSFiles{Cert: in(m + ".pem"), Key: in(m + ".key"), CA: in("ca.pem")}
		assert.NoError(t, Check(cfg))
	}
}
