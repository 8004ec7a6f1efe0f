package raftnet

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

// failureLines passes on the lines of a log that tell of a failure.
type failureLines chan string

func (f failureLines) Write(p []byte) (int, error) {
	if line := string(p); strings.Contains(line, "failed to") {
		f <- line
	}
	return len(p), nil
}

func closedConn(t *testing.T) net.Conn {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	c, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
	return c
}

func TestABrokenConnectionIsAnErrorUnlessClosedHere(t *testing.T) {
	lines := make(failureLines, 3)
	trans := NewTransport(TransportConfig{
		LocalID: "a", LocalAddress: "a:7077", Now: BootTime, Logger: hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, Output: lines}),
	})
	defer trans.Close()
	beginRPC := func(kind byte) {
		ours, theirs := net.Pipe()
		t.Cleanup(func() { theirs.Close() })
		trans.Deliver(ours)
		if _, err := theirs.Write([]byte{kind}); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(level string) {
		t.Helper()
		select {
		case line := <-lines:
			if !strings.Contains(line, level) {
				t.Errorf("want %s: %s", level, line)
			}
		case <-time.After(time.Minute):
			t.Fatalf("no line of %s", level)
		}
	}

	const appendEntries, unknown = 0, 200
	beginRPC(unknown)
	expect("[ERROR]")
	trans.Deliver(closedConn(t))
	expect("[DEBUG]")
	beginRPC(appendEntries)
	if err := trans.Close(); err != nil {
		t.Fatal(err)
	}
	expect("[DEBUG]")
}
