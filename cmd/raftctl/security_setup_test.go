package main

import (
	"crypto/tls"
	"crypto/x509"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

// readPrivateTree returns the files below dir by relative path, and checks that only their owner has access.
func readPrivateTree(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		require.NoError(t, err)
		info, err := entry.Info()
		if !entry.IsDir() {
			checkPrivate(t, filepath.Join(dir, name))
			files[name] = readFile(t, filepath.Join(dir, name))
		} else if err == nil {
			assert.EqualValues(t, 0o700, info.Mode().Perm(), "mode of %s", name)
		}
		return err
	}))
	return files
}

// verifyCertificate checks NAME.pem and NAME.key against the file of an authority.
func verifyCertificate(files map[string]string, name, authority, host string, usage x509.ExtKeyUsage) error {
	pair, err := tls.X509KeyPair([]byte(files[name+".pem"]), []byte(files[name+".key"]))
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(files[authority]))
	_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: host, KeyUsages: []x509.ExtKeyUsage{usage}})
	return err
}

func TestSecurityInit(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "new")
	const url = "spark://a.example:7077,10.0.0.2:7177,10.0.0.2:7178,[fd00::3]:7077"
	r := at(t).run("security init --hosts a.example,10.0.0.2:7177,10.0.0.2:7178,fd00::3 --workers w1,*.pool.example",
		"--dir", dir).ok("master a.example "+dir+"/masters/a.example", "config security check", url)
	files := readPrivateTree(t, dir)

	const server, client = x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth
	for name, host := range map[string]string{"a.example": "a.example", "10.0.0.2": "10.0.0.2", "fd00__3": "fd00::3"} {
		require.NoError(t, verifyCertificate(files, "masters/"+name+"/web", "authority/ca.pem", host, server))
		require.NoError(t, verifyCertificate(files, "masters/"+name+"/cluster",
			"authority/cluster-ca.pem", host, client))
	}
	require.NoError(t, verifyCertificate(files, "workers/_.pool.example/web", "raftctl/worker-ca.pem",
		"n7.pool.example", server))
	require.NoError(t, verifyCertificate(files, "raftctl/client", "authority/ca.pem", "", client))
	require.Error(t, verifyCertificate(files, "workers/w1/web", "authority/cluster-ca.pem", "w1", server),
		"a worker's certificate is valid for a master")
	assert.Error(t, verifyCertificate(files, "workers/w1/web", "authority/worker-ca.pem", "w1", client),
		"a worker's certificate is valid for a client")

	for _, name := range []string{"masters/a.example/spark-defaults.conf", "workers/w1/spark-defaults.conf",
		"workers/w1/raftmaster.conf", "client/spark-defaults.conf", "raftctl/shared.conf"} {
		for _, line := range []string{
			"spark.authenticate true", "spark.network.crypto.enabled true", "spark.network.crypto.authEngineVersion 2",
			"spark.network.crypto.cipher AES/GCM/NoPadding", "spark.network.crypto.saslFallback false",
			"spark.master.rest.enabled false", "spark.ui.enabled false", files["authority/shared.conf"],
		} {
			if !strings.Contains(files[name], line+"\n") && files[name] != line {
				t.Errorf("%s lacks %q", name, line)
			}
		}
	}
	env := sourceEnv(t, dir+"/raftctl/env")
	assert.Equal(t, "https://a.example:8080,https://10.0.0.2:8080,https://10.0.0.2:8081,https://[fd00::3]:8080",
		env["RAFTCTL_ENDPOINTS"], "raftctl's environment")

	at(t).run("--config", dir+"/raftctl/config", "leader --endpoints 127.0.0.1:1").expect(ctl.ExitError,
		"https://127.0.0.1:1")
	assert.Contains(t, files["raftctl/config"], "endpoints = https://a.example:8080,https://10.0.0.2:8080,",
		"raftctl's configuration")

	// Each secret reaches only the machines that need it, and no file depends on its location.
	holders := func(text string) (roles []string) {
		r.lacks(text)
		for name, content := range files {
			if role, _, _ := strings.Cut(name, "/"); strings.Contains(content, strings.TrimSpace(text)) {
				roles = append(roles, role)
			}
		}
		return ctl.Distinct(roles)
	}
	for name, want := range map[string][]string{
		"ca.key": {"authority"}, "cluster-ca.key": {"authority"}, "worker-ca.key": {"authority"},
		"worker.token":  {"authority", "raftctl", "workers"},
		"operate.token": {"authority", "masters", "raftctl"}, "read.token": {"authority", "masters", "raftctl"},
	} {
		assert.Equal(t, want, holders(files["authority/"+name]), name)
	}
	for name, content := range files {
		assert.NotContains(t, content, dir, "%s contains an absolute path", name)
	}
}

func TestSubmitWithGeneratedSettingsClosesTheDriversUI(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	at(t).run("security init --hosts a --dir", dir).ok()
	for _, file := range []string{
		sourceEnv(t, dir+"/raftctl/env")["RAFTCTL_PROPERTIES_FILE"], dir + "/client/spark-defaults.conf",
	} {
		g := startGateway(t)
		at(t).with("--properties-file", file).run("submit --spark-version 4.3.0", g.flags(), jar).ok()
		sent := strings.Join(g.received(), "\n")
		for _, setting := range []string{
			`spark.ui.killEnabled\W+false`, `spark.ui.filters\W+org.apache.spark.ui.JWSFilter`, `secretKey\W+\w{64}`,
		} {
			assert.Regexp(t, setting, sent, "with %s", file)
		}
	}
}

func TestSecurityInitAndAddNeverOverwrite(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "new")
	s := at(t).with("--dir", dir).setenv("RAFTCTL_CACERT", dir+"/not-yet")
	s.run("security add --hosts a").expect(ctl.ExitError, "raftctl security init")
	s.run("security init --hosts a,b --cipher ctr").ok("worker b ")
	before := readPrivateTree(t, dir)
	s.run("security init --hosts x").expect(ctl.ExitRefused, "not overwritten", "raftctl security add")
	s.run("security add --hosts a,b --workers a").expect(ctl.ExitRefused, "all directories exist")
	s.run("security add --hosts a,c --workers w -o json").ok(`"master_url": "spark://a:7077,c:7077"`)

	after := readPrivateTree(t, dir)
	require.NoError(t, verifyCertificate(after, "masters/c/cluster", "authority/cluster-ca.pem", "c",
		x509.ExtKeyUsageClientAuth))
	assert.Contains(t, after["workers/w/raftmaster.conf"], before["authority/shared.conf"],
		"the added hosts have other settings")
	assert.Contains(t, before["authority/shared.conf"], "AES/CTR/NoPadding")
	maps.DeleteFunc(after, func(name, _ string) bool {
		return strings.HasPrefix(name, "masters/c/") || strings.HasPrefix(name, "workers/w/")
	})
	// The authorities for browsers list the hosts.
	for _, name := range []string{"authority/ca", "authority/worker-ca", "raftctl/ca", "raftctl/worker-ca"} {
		before[name+".pem"] = after[name+".pem"]
	}
	assert.Empty(t, cmp.Diff(before, after), "changed files (-before +after)")
}

// Tokens are revoked on the running masters, of which the authority knows nothing.
func TestSecurityAddRestoresNoToken(t *testing.T) {
	t.Parallel()
	dir := t.TempDir() + "/new"
	s := at(t).with("--dir", dir)
	s.run("security init --hosts a,b").ok().lacks("running master")
	require.NoError(t, os.RemoveAll(dir+"/masters/a"))
	s.run("security add --hosts a,b,c").ok("copy the file tokens from a running master")
	files := readPrivateTree(t, dir)
	for _, name := range []string{"masters/a/tokens", "masters/c/tokens"} {
		assert.NotContains(t, files, name, "%s was written", name)
	}
	s.run("security add --hosts a,b,c --workers w").ok().lacks("running master")
}

func TestSecurityInitRejectsBadInput(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, args := range []string{
		"", "--hosts=", "--hosts a,,b", "--hosts a,a:7077", "--hosts ..", "--hosts a/b", "--hosts a:0", "--hosts a:x",
		"--hosts 0.0.0.0", "--hosts *.a", "--hosts a$(id)", "--hosts http://a", "--hosts a --workers ../w",
		"--hosts a --cipher rc4",
	} {
		at(t).run("security init --dir", dir, args).expect(ctl.ExitUsage)
	}
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	assert.Empty(t, left)
}

func TestSecurityCheckReportsWhatItCannotReach(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	c.edit(func(st *adminapi.Status) {
		st.Address = map[string]string{"a": "127.0.0.1:1", "b": "127.0.0.2:1", "c": "127.0.0.3:1"}[st.Address[:1]]
		st.Quorum.Peers = []adminapi.Peer{{Address: "127.0.0.4:1", Member: true}}
	})
	c[0].cluster.Workers = []adminapi.Worker{
		{ID: "w1", Host: "127.0.0.5", Port: 1, WebURL: "http://127.0.0.5:1", State: "DECOMMISSIONED"},
		{ID: "w2", Host: "127.0.0.6", Port: 1, State: "DEAD"},
	}
	s.run("security check").expect(ctl.ExitUnhealthy, "0 closed, 3 open, 11 unchecked",
		"covered 4 masters and 1 worker",
		"master all 127.0.0.4:1 unchecked", "worker rpc 127.0.0.5:1 unchecked").lacks("127.0.0.6")
	c.loseQuorum()
	at(t, c[0].url, deadEndpoint).run("security check").expect(ctl.ExitUnhealthy,
		"worker all - unchecked cannot list the workers", "master all "+deadEndpoint+" unchecked")
	at(t, deadEndpoint).run("security check").expect(ctl.ExitError, "no master responded")
}

func TestSecurityCheckFailsWithAWeakSecret(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	c.edit(func(st *adminapi.Status) {
		st.Address = map[string]string{"a": "127.0.0.1:1", "b": "127.0.0.2:1", "c": "127.0.0.3:1"}[st.Address[:1]]
		st.Quorum.Peers = nil
		st.WeakSecret = true
	})
	s.run("security check").expect(ctl.ExitUnhealthy, "master rpc 127.0.0.1:1 open the secret can be guessed")
}

// sourceEnv returns the RAFTCTL variables that a shell script exports.
func sourceEnv(t *testing.T, script string) map[string]string {
	out, err := exec.Command("bash", "-euc", `. "$1"; env`, "bash", script).Output()
	require.NoError(t, err)
	env := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^(RAFTCTL_\w+)=(.*)$`).FindAllStringSubmatch(string(out), -1) {
		env[m[1]] = m[2]
	}
	return env
}
