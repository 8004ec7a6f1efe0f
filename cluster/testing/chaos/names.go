package chaos

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"syscall"

	"golang.org/x/net/dns/dnsmessage"
)

// A host name contains its address, as in ip-10-64-26-1.chaos.test, so a name server needs no records.
const (
	namePrefix = "ip-"
	nameSuffix = ".chaos.test"
)

const resolvConf = "/etc/resolv.conf"

func hostName(ip string) string { return namePrefix + strings.ReplaceAll(ip, ".", "-") + nameSuffix }

// nameServer answers DNS queries for the results of hostName.
type nameServer struct {
	conn net.PacketConn
	// dead makes it ignore queries, so that a resolver waits for its timeout.
	dead atomic.Bool
}

// startNameServer serves port 53 of an address until conn is closed.
func startNameServer(ip string) (*nameServer, error) {
	conn, err := net.ListenPacket("udp", net.JoinHostPort(ip, "53"))
	if err != nil {
		return nil, err
	}
	s := &nameServer{conn: conn}
	go s.serve()
	return s, nil
}

func (s *nameServer) serve() {
	buffer := make([]byte, 1500)
	for {
		n, client, err := s.conn.ReadFrom(buffer)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil || s.dead.Load() {
			continue
		}
		if response, err := answer(buffer[:n]); err == nil {
			_, _ = s.conn.WriteTo(response, client) // fails while the client is cut off
		}
	}
}

func answer(query []byte) ([]byte, error) {
	var parser dnsmessage.Parser
	header, err := parser.Start(query)
	if err != nil {
		return nil, err
	}
	question, err := parser.Question()
	if err != nil {
		return nil, err
	}
	response := dnsmessage.Message{
		Header:    dnsmessage.Header{ID: header.ID, Response: true, Authoritative: true, RecursionAvailable: true},
		Questions: []dnsmessage.Question{question},
	}
	label := strings.TrimSuffix(strings.TrimPrefix(question.Name.String(), namePrefix), nameSuffix+".")
	ip, err := netip.ParseAddr(strings.ReplaceAll(label, "-", "."))
	if err != nil || !ip.Is4() {
		response.RCode = dnsmessage.RCodeNameError
	} else if question.Type == dnsmessage.TypeA {
		response.Answers = []dnsmessage.Resource{{
			Header: dnsmessage.ResourceHeader{Name: question.Name, Class: dnsmessage.ClassINET},
			Body:   &dnsmessage.AResource{A: ip.As4()},
		}}
	}
	return response.Pack()
}

// serveNames gives the test's namespaces a name server that never fails. Workers and clients use it.
func serveNames() error {
	const ip, path = "127.0.0.1", "/run/resolv.conf"
	if _, err := startNameServer(ip); err != nil {
		return err
	}
	if err := os.WriteFile(path, []byte(resolverSettings(ip)), 0o644); err != nil {
		return err
	}
	return os.NewSyscallError("mount "+resolvConf, syscall.Mount(path, resolvConf, "", syscall.MS_BIND, ""))
}

// resolverSettings returns a resolv.conf with default timeouts.
func resolverSettings(servers ...string) string {
	var b strings.Builder
	for _, ip := range servers {
		fmt.Fprintln(&b, "nameserver", ip)
	}
	return b.String()
}

// withResolver extends a command prefix that enters a private mount namespace by a resolv.conf of its own.
func withResolver(prefix []string, path string) []string {
	return append(prefix, "sh", "-c", `mount -n --bind "$0" `+resolvConf+` && exec "$@"`, path)
}
