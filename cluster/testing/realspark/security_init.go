package realspark

import (
	"os"
	"path/filepath"
	"strings"
)

// SecurityInit makes the cluster use the files of "raftctl security init", and returns their directory. It must precede
// the start of any process. The workers must be of the default hosts, and at most as many as given. The flags are
// passed to the command.
func (c *Cluster) SecurityInit(workers int, flags ...string) string {
	c.tb.Helper()
	dir := filepath.Join(c.dir, "security")
	hosts := make([]string, workers)
	for i := range hosts {
		hosts[i] = c.host(firstWorker + i)
	}
	args := []string{
		"security", "init", "--dir", dir, "--hosts", strings.TrimPrefix(c.URL(), "spark://"),
		"--workers", strings.Join(hosts, ","),
	}
	code, err := c.Raftctl(nil, append(args, flags...)...)
	if err != nil || code != 0 {
		c.tb.Fatalf("raftctl security init: exit code %d, %v", code, err)
	}
	const file = "spark-defaults.conf"
	if err := os.Symlink(filepath.Join(dir, "client", file), filepath.Join(c.dir, "conf", file)); err != nil {
		c.tb.Fatalf("configure the clients: %v", err)
	}
	token, err := os.ReadFile(filepath.Join(dir, "raftctl", "read.token"))
	if err != nil {
		c.tb.Fatalf("read token: %v", err)
	}
	c.opts.ReadToken = strings.TrimSpace(string(token))
	c.security = dir
	for _, m := range c.masters {
		m.Args = append(m.Args, "--properties-file", filepath.Join(dir, "masters", m.Host, file))
	}
	return dir
}
