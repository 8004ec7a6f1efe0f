package security

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/capability"
)

// The openssl commands in docs/operations/security.md produce certificates that a master accepts.
func TestDocumentedCertificates(t *testing.T) {
	capability.NeedProgram(t, "openssl")
	doc, err := os.ReadFile("../../docs/operations/security.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(doc), "<!-- certificates -->\n```bash\n")
	script, _, ended := strings.Cut(rest, "\n```\n")
	if !found || !ended {
		t.Fatal("security.md has no certificates block")
	}
	dir := t.TempDir()
	cmd := exec.Command("bash", "-e", "-c", script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	in := func(name string) string { return filepath.Join(dir, name) }
	for _, m := range []string{"a", "b", "c"} {
		cfg := config.Config{AdvertiseHost: m, Port: 7077}
		cfg.ClusterTLS.TLSFiles = config.TLSFiles{Cert: in(m + ".pem"), Key: in(m + ".key"), CA: in("ca.pem")}
		if err := Check(cfg); err != nil {
			t.Error(err)
		}
	}
}
