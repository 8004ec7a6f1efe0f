package worker

import (
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"testing"

	"raftmaster/transport/frame"
)

// withFewFiles runs do while this process may open so many files only.
func withFewFiles(t *testing.T, files uint64, do func()) {
	t.Helper()
	var old syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old); err != nil {
		t.Fatal(err)
	}
	set := func(limit syscall.Rlimit) {
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
			t.Fatal(err)
		}
	}
	set(syscall.Rlimit{Cur: files, Max: old.Max})
	defer set(old)
	do()
}

// hold opens so many connections from a new address and counts those that are open.
func hold(t *testing.T, to string, greeting []byte, n int, open *atomic.Int64) {
	t.Helper()
	flooder := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(newHost())}, Timeout: patience}
	for range n {
		nc, err := flooder.DialContext(t.Context(), "tcp", to)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { nc.Close() })
		open.Add(1)
		_, _ = nc.Write(greeting) // one that is closed already may refuse it
		go func() {
			_, _ = io.Copy(io.Discard, nc) // ends when either side closes
			open.Add(-1)
		}()
	}
}

// Strangers that hold connections open take no more of the worker's files than a share, and masters are still heard.
func TestConnectionsOfStrangersAreBounded(t *testing.T) {
	m := newFakeMaster(t, accepting)
	var w *testWorker
	withFewFiles(t, 512, func() { w = startWorker(t, settings(t, []frame.Address{m.addr}, 1), fakeJava(t, "exit 0"), nil) })
	eventually(t, "registration", func() bool { return w.Status().Connected })

	var rpc, web atomic.Int64
	greeting := greetingOf(t, w) // whoever has said something may stay
	hold(t, w.Address().String(), greeting, 20, &rpc)
	eventually(t, "one address keeps its share", func() bool { return rpc.Load() == 8 })
	m.send(w, testExecutor(m, "app", 0))
	eventually(t, "the launch is heard", func() bool { s := w.Status(); return len(s.Executors)+len(s.FinishedExecutors) == 1 })

	for range 10 {
		hold(t, w.Address().String(), greeting, 8, &rpc)
		hold(t, w.ui.Addr().String(), []byte("GET /json HTTP/1.1\r\nHost: w\r\n\r\n"), 8, &web)
	}
	eventually(t, "all addresses keep an eighth of the files at each port", func() bool { return rpc.Load() <= 64 && web.Load() == 64 })
}
