package uiproxy

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/certtest"
)

// newClient returns the Client of a master that listens on loopback, for which Spark runs at every address.
func newClient() *Client {
	return &Client{
		OnLoopback: true, Masters: func() []string { return nil },
		RunsSpark: func(context.Context, netip.AddrPort) bool { return true },
		AddPageTokens: func(h http.Header, audience string) error {
			h.Set("X-Audience", audience)
			return nil
		},
	}
}

func read(ctx context.Context, c *Client, peer Peer) (string, error) {
	resp, err := c.Get(ctx, peer, "/")
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return string(body), err
}

// The URL may name a public host that the master cannot resolve, another machine, or a path.
func TestOnlyThePeersHostAndAFixedPathAreRequested(t *testing.T) {
	server, seen := startPeer(t)
	port := server.URL[strings.LastIndex(server.URL, ":"):]
	for _, url := range []string{"http://public.invalid" + port, "http://192.0.2.1" + port + "/v1/kill?a=b#c"} {
		body, err := read(t.Context(), newClient(), Peer{URL: url, Host: "127.0.0.1"})
		require.NoError(t, err, url)
		assert.Equal(t, "page /", body, url)
		assert.True(t, FromMaster(seen), "%s: not marked as the master's request: %v", url, seen.Header)
		assert.Equal(t, "127.0.0.1"+port, seen.Header.Get("X-Audience"), url)
	}
}

func TestPortsOfMastersAreNotDialed(t *testing.T) {
	server, _ := startPeer(t)
	port := server.URL[strings.LastIndex(server.URL, ":"):]
	for master, forbidden := range map[string]bool{
		"127.0.0.1" + port: true, "localhost" + port: true, "0.0.0.0" + port: true, "[::]" + port: true,
		"127.0.0.2" + port: false, "127.0.0.1:1": false,
	} {
		c := newClient()
		c.Masters = func() []string { return []string{master} }
		for _, host := range []string{"127.0.0.1", "[::ffff:127.0.0.1]", "0.0.0.0"} {
			_, err := read(t.Context(), c, Peer{URL: server.URL, Host: host})
			if forbidden {
				assert.ErrorIs(t, err, ErrForbiddenPeer, "master at %s, peer at %s", master, host)
			} else {
				assert.NoError(t, err, "master at %s, peer at %s", master, host)
			}
		}
	}
}

// A peer can name any host in its RPC address too.
func TestHostMustBeShownToBeThePeers(t *testing.T) {
	server, _ := startPeer(t)
	for _, c := range []struct {
		source, sparkAt string
		allowed         bool
	}{
		{"127.0.0.1", "", true},
		{"192.0.2.1", "127.0.0.1:7078", true}, // NAT, or a second interface
		{"192.0.2.1", "127.0.0.1:7079", false},
		{"", "", false},
	} {
		client := newClient()
		client.RunsSpark = func(_ context.Context, a netip.AddrPort) bool { return a.String() == c.sparkAt }
		_, err := read(t.Context(), client, Peer{URL: server.URL, Host: "127.0.0.1", Port: 7078, Source: c.source})
		if c.allowed {
			assert.NoError(t, err, "%+v", c)
		} else {
			assert.ErrorIs(t, err, ErrForbiddenPeer, "%+v", c)
		}
	}
}

func TestWhenAMasterReachesItsLoopback(t *testing.T) {
	const here, elsewhere = "127.0.0.1", "203.0.113.9"
	const worker, master, closed = 7078, 7077, 7079 // RPC ports
	for name, c := range map[string]struct {
		onLoopback bool
		source     string
		port       int
		want       error
		probes     int
	}{
		"worker on this machine":              {source: here, port: worker, probes: 1},
		"from another address of loopback":    {source: "127.0.1.1", port: worker, probes: 1},
		"attack: borrows a worker's RPC port": {source: elsewhere, port: worker, want: errLoopback},
		"attack: through a relay":             {source: here, port: closed, want: errLoopback, probes: 1},
		"attack: relay and the master's port": {source: here, port: master, want: errLoopback},
		"unknown source":                      {port: worker, want: errLoopback},

		"on loopback: the source needs no probe": {onLoopback: true, source: here, port: closed},
		"on loopback: another source":            {onLoopback: true, source: "127.0.1.1", port: worker, probes: 1},
		"on loopback: unknown source":            {onLoopback: true, port: worker, probes: 1},
		"on loopback: no Spark":                  {onLoopback: true, port: closed, want: errNoSpark, probes: 1},
		"on loopback: the master's port":         {onLoopback: true, port: master, want: errNoSpark},
	} {
		for _, address := range []string{"127.0.0.1:8081", "[::ffff:127.0.0.1]:8081", "0.0.0.0:8081"} {
			probes := 0
			client := &Client{
				OnLoopback: c.onLoopback, Masters: func() []string { return []string{"127.0.0.1:7077"} },
				RunsSpark: func(_ context.Context, a netip.AddrPort) bool {
					probes++
					return a.Addr().String() == here && a.Port() != closed
				},
			}
			err := client.check(t.Context(), Peer{Port: c.port, Source: c.source}, address)
			assert.Equal(t, c.want, err, "%s, at %s", name, address)
			assert.Equal(t, c.probes, probes, "%s, at %s: probes", name, address)
		}
	}
}

// A worker that advertises loopback registers from an interface if its master URL names that. A neighbour on
// another link can take the same link-local address.
func TestAddressesOfThisMachineAsTheSource(t *testing.T) {
	own, err := net.InterfaceAddrs()
	require.NoError(t, err)
	c := newClient()
	c.OnLoopback = false
	for _, a := range own {
		ip := a.(*net.IPNet).IP
		err := c.check(t.Context(), Peer{Source: ip.String()}, "127.0.0.1:8081")
		if ip.IsLinkLocalUnicast() {
			assert.ErrorIs(t, err, errLoopback, ip)
		} else {
			assert.NoError(t, err, ip)
		}
	}
}

func TestAddressesOfAPeerOnAnotherMachine(t *testing.T) {
	c := newClient()
	c.OnLoopback = false
	for host, want := range map[string]error{
		"10.0.0.1": nil, "2001:db8::1": nil, "fd00:ec2::253": nil, "100.100.100.201": nil,
		"127.0.1.1": errLoopback, "::1": errLoopback, "::1%lo": errLoopback, "::": errLoopback, "::%lo": errLoopback,
		"169.254.1.1": errReserved, "224.0.0.1": errReserved, "fd00:ec2::254": errReserved,
		"fd00:ec2::254%eth0": errReserved, "100.100.100.200": errReserved, "::ffff:100.100.100.200": errReserved,
	} {
		assert.Equal(t, want, c.check(t.Context(), Peer{Source: "203.0.113.9"}, net.JoinHostPort(host, "8081")), host)
	}
}

// A master answers Spark's RPC too, which must not open the other services of its machine.
func TestMasterDoesNotVouchForItsHost(t *testing.T) {
	server, _ := startPeer(t)
	c := newClient()
	c.Masters = func() []string { return []string{"127.0.0.1:7077"} }
	_, err := read(t.Context(), c, Peer{URL: server.URL, Host: "127.0.0.1", Port: 7077, Source: "192.0.2.1"})
	assert.ErrorIs(t, err, ErrForbiddenPeer)
}

// The proxy presents the master's certificate and tokens only for a caller that has authenticated.
func TestCredentialsAreNotLentToAnonymousCallers(t *testing.T) {
	ca := certtest.New(t, "ca")
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, len(r.TLS.VerifiedChains) > 0, r.Header.Get("X-Audience") != "")
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{ca.Issue(nil, "public.invalid").TLS},
		ClientAuth: tls.VerifyClientCertIfGiven, ClientCAs: ca.Pool}
	server.StartTLS()
	defer server.Close()
	p := newProxy(map[string]string{
		"w": strings.Replace(server.URL, "127.0.0.1", "public.invalid", 1), "other-name": server.URL,
	})
	own := ca.Issue(nil, "master").TLS
	p.opts.Client.TLS = func(host string) *tls.Config {
		return &tls.Config{ServerName: host, RootCAs: ca.Pool, Certificates: []tls.Certificate{own}}
	}
	w := get(p, "/proxy/w/", nil)
	assert.Equal(t, "false false", w.Body.String(), "anonymous: %d", w.Code)
	r, w := httptest.NewRequest(http.MethodGet, "https://master/proxy/w/", nil), httptest.NewRecorder()
	r.TLS.VerifiedChains = append(r.TLS.VerifiedChains, nil)
	p.ServeHTTP(w, r)
	assert.Equal(t, "true true", w.Body.String(), "with a client certificate: %d", w.Code)
	w = get(p, "/proxy/other-name/", nil)
	assert.Equal(t, http.StatusBadGateway, w.Code, "certificate for another name: %s", w.Body)
}
