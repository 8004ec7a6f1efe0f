package main

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"net"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
)

// accepts reports whether a client that trusts the file authority accepts NAME.pem for a server at host.
func accepts(files map[string]string, authority, name, host string) bool {
	return verifyCertificate(files, name, authority, host, x509.ExtKeyUsageServerAuth) == nil
}

func TestWorkersCertificateIsNotAcceptedForAMaster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir() + "/new"
	at(t).run("security init --hosts a,10.0.0.2,m.pool --workers a,10.0.0.2,*.pool,w --dir", dir).
		ok("WARNING: workers share a host with a master: a, 10.0.0.2, m.pool")
	files := readPrivateTree(t, dir)
	raftctl := sourceEnv(t, dir+"/raftctl/env")["RAFTCTL_CACERT"][len(dir)+1:]
	for host, worker := range map[string]string{"a": "a", "10.0.0.2": "10.0.0.2", "m.pool": "_.pool"} {
		certificate := "workers/" + worker + "/web"
		for _, authority := range []string{
			raftctl, "raftctl/ca.pem", "raftctl/worker-ca.pem", "masters/" + host + "/cluster-ca.pem",
		} {
			assert.False(t, accepts(files, authority, certificate, host),
				"%s accepts a worker's certificate for the master %s", authority, host)
		}
		assert.True(t, accepts(files, "masters/"+host+"/trusted-workers.pem", certificate, host),
			"the master cannot read the pages of the worker on %s", host)
	}
	assert.True(t, accepts(files, "raftctl/worker-ca.pem", "workers/w/web", "w"),
		"a browser rejects a worker that has a host of its own")
}

func TestSharedHostsAreAWarning(t *testing.T) {
	t.Parallel()
	at(t).run("security init --hosts a,b --dir", t.TempDir()).ok("share a host with a master: a, b")
	s := at(t).with("--dir", t.TempDir())
	s.run("security init --hosts a,b --workers w").ok().lacks("share a host")
	s.run("security add --hosts a,b,W").ok("share a host with a master: W")
}

// forge signs a server certificate for any host with the key of an authority, as a thief of that key would.
func forge(t *testing.T, files map[string]string, authority, host string) *x509.Certificate {
	ca, err := tls.X509KeyPair([]byte(files[authority+".pem"]), []byte(files[authority+".key"]))
	require.NoError(t, err)
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), DNSNames: []string{host}}
	if ip := net.ParseIP(host); ip != nil {
		template.DNSNames = nil
		template.IPAddresses = []net.IP{ip}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.Leaf, ca.Leaf.PublicKey, ca.PrivateKey)
	require.NoError(t, err)
	forged, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	return forged
}

func TestBrowserAuthoritiesCoverOnlyTheCluster(t *testing.T) {
	t.Parallel()
	for _, hosts := range []string{"--hosts a --workers w", "--hosts 10.0.0.1 --workers fd00::2", "--hosts a"} {
		dir := t.TempDir() + "/new"
		at(t).run("security init --dir", dir, hosts).ok()
		files := readPrivateTree(t, dir)
		for _, name := range []string{"ca", "worker-ca"} {
			roots := x509.NewCertPool()
			roots.AppendCertsFromPEM([]byte(files["raftctl/"+name+".pem"]))
			for _, other := range []string{"bank.example", "10.0.0.9", "2001:db8::1"} {
				_, err := forge(t, files, "authority/"+name, other).Verify(x509.VerifyOptions{Roots: roots})
				assert.Error(t, err, "%s: %s.pem is valid for %s", hosts, name, other)
			}
		}
	}
}

// OpenSSL also applies name constraints to a common name that looks like a host name.
func TestOpenSSLAcceptsTheCertificates(t *testing.T) {
	t.Parallel()
	capability.NeedProgram(t, "openssl")
	dir := t.TempDir()
	at(t).run("security init --hosts a.example,10.0.0.1,fd00::1 --workers w,10.0.0.2,*.pool.example --dir", dir).ok()
	for authority, certificates := range map[string][]string{
		"ca":        {"masters/a.example/web", "masters/10.0.0.1/web", "masters/fd00__1/web", "raftctl/client"},
		"worker-ca": {"workers/w/web", "workers/10.0.0.2/web", "workers/_.pool.example/web"},
	} {
		for _, name := range certificates {
			verify := exec.Command("openssl", "verify", "-CAfile", "raftctl/"+authority+".pem", name+".pem")
			verify.Dir = dir
			out, err := verify.CombinedOutput()
			assert.NoError(t, err, "%s\n%s", name, out)
		}
	}
}

// Only browsers need a new file after "security add".
func TestAddedHostsAreAccepted(t *testing.T) {
	t.Parallel()
	dir := t.TempDir() + "/new"
	at(t).run("security init --hosts a,b --workers w1 --dir", dir).ok()
	before := readPrivateTree(t, dir)
	at(t).run("security add --hosts a,10.0.0.3 --workers w2 --dir", dir).ok("import", "raftctl/ca.pem")
	files := readPrivateTree(t, dir)
	files["old raftctl"] = before["raftctl/trusted-masters.pem"]
	files["old master"] = before["masters/a/trusted-workers.pem"]
	for _, c := range []struct{ authority, role, host string }{
		{"old raftctl", "masters", "10.0.0.3"}, {"old master", "workers", "w2"},
		{"raftctl/ca.pem", "masters", "b"}, {"raftctl/ca.pem", "masters", "10.0.0.3"},
		{"raftctl/worker-ca.pem", "workers", "w1"}, {"raftctl/worker-ca.pem", "workers", "w2"},
	} {
		assert.True(t, accepts(files, c.authority, c.role+"/"+c.host+"/web", c.host),
			"%s rejects %s", c.authority, c.host)
	}
}
