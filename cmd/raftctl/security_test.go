package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/certtest"
)

// everyCommand returns a terminating invocation of each command that queries the masters.
func everyCommand(t *testing.T) []string {
	return []string{
		"status", "status --watch --count 1", "health", "leader", "peers list",
		"workers", "apps", "drivers", "executors",
		"hash", "events", "log-level", "log-level info", "why-waiting app-1", "driver-status driver-1", "version",
		"drain w", "kill app a --yes", "transfer-leadership --yes", "peers remove x --yes", "clear --yes",
		"snapshot save " + t.TempDir() + "/s", "debug --file " + t.TempDir() + "/d.tgz",
	}
}

// An unrelated service must not be mistaken for a cluster without a leader, or a master without events.
func TestUnrelatedServer(t *testing.T) {
	t.Parallel()
	for _, body := range []string{"{}", "null", `{"status":"UP"}`, `{"node_id":"n"}`, "<html>"} {
		s := at(t, serveText(t, http.StatusOK, body))
		for _, line := range everyCommand(t) {
			r := s.run(line)
			assert.NotContains(t, []ctl.ExitCode{ctl.ExitOK, ctl.ExitNoLeader}, r.code, "response %s: %v", body, r)
			assert.Contains(t, r.stdout+r.stderr, adminapi.ErrNotMaster.Error(), "%s with the response %s", line, body)
		}
	}
}

// No field of a response can inject a control sequence or a line into the output.
func TestResponsesAreEscaped(t *testing.T) {
	t.Parallel()
	const bad = "x\x1b[31m\x1b]0;title\x07\r\nFAKE \u202e"
	standby := adminapi.Status{
		NodeID: bad, Address: bad, State: bad, Role: bad, Version: bad, ClusterID: bad, ClusterURL: bad, DataDir: bad,
		Leader: &adminapi.Leader{NodeID: bad, Address: bad, WebURL: deadEndpoint + "/" + bad}, Notes: []string{bad},
		Alarms: []adminapi.Alarm{{Text: bad}}, Counts: adminapi.Counts{WorkersByState: map[string]int{bad: 1}},
		Quorum: adminapi.Quorum{Voters: 3, Needed: 2, Peers: []adminapi.Peer{
			{
				NodeID: "n" + bad, Address: bad, Voter: true, Member: true, WebURL: deadEndpoint + "/" + bad,
				Problem: bad,
			},
		}},
	}
	leader := standby
	leader.State, leader.Role, leader.LeaseValid = adminapi.StateAlive, adminapi.RoleLeader, true
	for _, st := range []adminapi.Status{standby, leader} {
		s := at(t, serve(t, nil, func(w http.ResponseWriter, r *http.Request) {
			event := adminapi.Event{Seq: 1, Kind: bad, Node: bad, Subject: bad, Message: bad, Reason: bad, Actor: bad}
			var response any = adminapi.EventsResponse{Node: bad, Events: []adminapi.Event{event}}
			if r.URL.Path == "/v1/status" {
				response = st
			} else if r.Method == http.MethodPost || r.URL.Path == "/v1/snapshot" {
				w.WriteHeader(http.StatusConflict)
				response = adminapi.Error{Code: adminapi.CodeRefused, Message: bad}
			}
			_ = json.NewEncoder(w).Encode(response)
		}))
		for _, line := range everyCommand(t) {
			s.run(line).lacks("\nFAKE", "\x1b", "\x07", "\r", "\u202e")
		}
	}
}

func TestG71_Tokens(t *testing.T) {
	t.Parallel()
	const change = "clear --yes"
	c, s := newFakeCluster(t, withTokens(false))
	s.run("workers").ok()
	s.run(change).expect(ctl.ExitError, "next: pass the token in --token-file or RAFTCTL_TOKEN")
	s.setenv("RAFTCTL_TOKEN", "outdated").run(change).expect(ctl.ExitError, "next: the master rejected the token")
	s.setenv("RAFTCTL_TOKEN", readToken).run(change).expect(ctl.ExitError, "next: pass a token with the role operate")
	c[0].expectChanges(t)
	s.setenv("RAFTCTL_TOKEN", operateToken).run(change).ok()
	s.run(change, "--token-file", writeFile(t, "token", operateToken+"\nsecond line\n")).ok()
	s.setenv("RAFTCTL_TOKEN", "").setenv("RAFTCTL_TOKEN_FILE", writeFile(t, "token", operateToken)).run(change).ok()

	_, private := newFakeCluster(t, withTokens(true))
	private.run("workers").expect(ctl.ExitError, "next: pass the token")
	private.setenv("RAFTCTL_TOKEN", readToken).run("workers").ok()

	c[0].onChange = func(bool) error {
		return &adminapi.Error{
			Code: adminapi.CodeUnauthorized, Message: "loopback only", HTTPStatus: http.StatusForbidden,
		}
	}
	s.setenv("RAFTCTL_TOKEN", operateToken).run(change).expect(ctl.ExitError,
		"next: run raftctl on the leader's machine")
}

func TestInvalidCredentials(t *testing.T) {
	t.Parallel()
	for _, endpoint := range []string{"http://user:secret@127.0.0.1:1", "https://secret@127.0.0.1:1"} {
		at(t, endpoint).run("leader").expect(ctl.ExitUsage, "must not contain credentials").lacks("secret")
	}
	s := at(t, deadEndpoint)
	for _, token := range []string{"two words", "a\nb", "a\x00b"} {
		s.setenv("RAFTCTL_TOKEN", token).run("leader").expect(ctl.ExitUsage, "RAFTCTL_TOKEN")
	}
	public := writeFile(t, "public", operateToken)
	require.NoError(t, os.Chmod(public, 0o644))
	for _, file := range []string{public, writeFile(t, "empty", "\nsecret"),
		writeFile(t, "list", "ops operate a\nboard read b\n")} {
		s.run("leader --token-file", file).expect(ctl.ExitUsage, file)
	}
}

// If all endpoints use HTTPS, a master that is discovered under an http:// URL never gets the token.
func TestTokenIsNotSentInPlaintext(t *testing.T) {
	t.Parallel()
	c, _ := newFakeCluster(t, withTokens(true))
	var requests, withToken atomic.Int32
	plain := serve(t, nil, func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1); r.Header.Get("Authorization") != "" {
			withToken.Add(1)
		}
		c[0].server.Config.Handler.ServeHTTP(w, r)
	})
	c[1].status.Leader.WebURL, c[1].status.Quorum.Peers[0].WebURL = plain, plain
	ca := certtest.New(t, "ca")
	secure := serve(t, serverTLS(ca.Issue(nil, "127.0.0.1")), c[1].server.Config.Handler.ServeHTTP)
	s := at(t, secure).setenv("RAFTCTL_TOKEN", operateToken).setenv("RAFTCTL_CACERT",
		writeFile(t, "ca", string(ca.PEM)))
	for _, line := range everyCommand(t) {
		s.run(line)
	}
	require.NotZero(t, requests.Load(), "plain requests")
	require.Zero(t, withToken.Load(), "plain requests with the token")
	s.run("hash").expect(ctl.ExitUnhealthy, adminapi.ErrPlaintextToken.Error(), "--web-tls-cert")
	s.run("leader --endpoints", secure+","+plain).ok() // the operator has named it
}

func serverTLS(c certtest.Certificate) *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{c.TLS}}
}

func expired(c *x509.Certificate) {
	c.NotBefore, c.NotAfter = time.Now().Add(-48*time.Hour), time.Now().Add(-24*time.Hour)
}

func TestTLS(t *testing.T) {
	t.Parallel()
	c, _ := newFakeCluster(t)
	ca, foreign := certtest.New(t, "ca"), certtest.New(t, "foreign")
	caFile, handler := writeFile(t, "ca", string(ca.PEM)), c[0].server.Config.Handler.ServeHTTP
	https := serve(t, serverTLS(ca.Issue(nil, "127.0.0.1")), handler)
	hostPort := strings.TrimPrefix(https, "https://")
	at(t, https).run("leader --cacert", caFile).ok()
	at(t, hostPort).run("leader --cacert", caFile).ok()
	at(t).setenv("RAFTCTL_CACERT", caFile).setenv("RAFTCTL_ENDPOINTS", hostPort).run("leader").ok()
	at(t, c[0].url).setenv("RAFTCTL_CACERT", caFile).run("leader").ok() // the variable may be for another cluster
	at(t, https).run("leader --insecure").ok("WARNING: --insecure")
	at(t, serve(t, serverTLS(ca.Issue(nil, "masters")), handler)).run("leader --server-name masters --cacert",
		caFile).ok()

	config := serverTLS(ca.Issue(nil, "127.0.0.1"))
	config.ClientAuth, config.ClientCAs = tls.RequireAndVerifyClientCert, ca.Pool
	mutual := at(t, serve(t, config, handler)).setenv("RAFTCTL_CACERT", caFile)
	files := func(c certtest.Certificate) (cert, key string) {
		return writeFile(t, "cert", string(c.Cert)), writeFile(t, "key", string(c.Key))
	}
	cert, key := files(ca.Issue(nil, "raftctl"))
	mutual.run("leader --cert", cert, "--key", key).ok()
	// In TLS 1.3 the server's alert races with the client's request, which can fail with a reset instead.
	const clientHint = "next: pass a valid client certificate"
	mutual.await("leader", ctl.ExitError, clientHint)
	for _, rejected := range []certtest.Certificate{foreign.Issue(nil, "raftctl"), ca.Issue(expired, "raftctl")} {
		cert, key := files(rejected)
		mutual.await("leader --cert "+cert+" --key "+key, ctl.ExitError, clientHint)
	}

	_, otherKey := files(ca.Issue(nil, "other"))
	_, publicKey := files(ca.Issue(nil, "other"))
	require.NoError(t, os.Chmod(publicKey, 0o644))
	garbage := writeFile(t, "garbage", "garbage\n")
	for flags, want := range map[string]string{
		"--cert " + cert:                         "must be used together",
		"--insecure":                             "cannot be combined with --cacert",
		"--insecure --endpoints " + c[0].url:     "require https://",
		"--cacert " + key:                        "contains no PEM certificate",
		"--cacert=":                              "must not be empty",
		"--cacert /missing":                      "read --cacert",
		"--cert /missing --key " + key:           "read --cert: open /missing",
		"--cert " + cert + " --key /missing":     "read --key",
		"--cert " + cert + " --key " + otherKey:  "private key does not match",
		"--cert " + cert + " --key " + publicKey: "chmod",
		"--cert " + garbage + " --key " + key:    garbage,
		"--cert " + cert + " --key " + garbage:   garbage,
	} {
		r := mutual.run("leader", flags).expect(ctl.ExitUsage, want)
		assert.Equal(t, 1, strings.Count(r.stderr, "\n"), "want a single line: %v", r)
	}
}

// A TLS failure names the server once and gives advice, for the admin API and for the REST gateway.
func TestTLSHints(t *testing.T) {
	t.Parallel()
	ca := certtest.New(t, "ca")
	server := func(c certtest.Certificate) string { return serve(t, serverTLS(c), http.NotFound) }
	future := func(c *x509.Certificate) { c.NotBefore = time.Now().Add(24 * time.Hour) }
	clientOnly := func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }
	const host = "127.0.0.1"
	s := at(t).setenv("RAFTCTL_CACERT", writeFile(t, "ca", string(ca.PEM)))
	for url, hint := range map[string]string{
		server(certtest.New(t, "foreign").Issue(nil, host)): "pass the CA",
		server(ca.Issue(expired, host)):                     "replace the certificate",
		server(ca.Issue(future, host)):                      "check this machine's clock",
		server(ca.Issue(nil, "m1",
			"10.1.1.1")): "(10.1.1.1, m1) in --endpoints or --server-name",
		server(ca.Issue(nil)):                                             "reissue it for 127.0.0.1",
		server(ca.Issue(clientOnly, host)):                                "serverAuth",
		strings.Replace(server(ca.Issue(nil, host)), "https", "http", 1):  "use https://",
		strings.Replace(serve(t, nil, http.NotFound), "http", "https", 1): "use http://",
	} {
		for _, line := range []string{"workers --endpoints",
			"driver-status driver-1 --gateway rest --leader-timeout 500ms --masters"} {
			eventually.NoError(t, hint, func() error { // a loaded machine can miss the leader timeout
				r := s.run(line, url)
				if _, hostPort, _ := strings.Cut(url, "://"); strings.Count(r.stderr, hostPort) != 1 {
					return fmt.Errorf("want the server named once: %v", r)
				}
				return r.check(ctl.ExitError, hint)
			})
		}
	}
}
