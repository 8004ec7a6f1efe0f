package master_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

// bystanders are a worker and an application that must be unaffected by other peers' invalid input.
type bystanders struct {
	c    *cluster
	l    *member
	w    *worker
	a    *testpeer.App
	term uint64
}

func newBystanders(t *testing.T) *bystanders {
	t.Helper()
	c := start(t, 3)
	v := &bystanders{c: c, w: c.readyWorker(sparkmsg.WireB, 2)}
	v.a = c.readyApp(sparkmsg.WireB, 2) // fills the worker, so that nothing forged is placed there
	c.waitRunning(v.a, 2)
	c.settle()
	v.l = c.leader()
	v.term = v.l.Server().Node().Status().Term
	return v
}

// checkUnaffected verifies that the bystanders still work and have seen no disruption. It does not count the responses
// to their registrations: a slow one is repeated, and the copy can be answered at any time.
func (v *bystanders) checkUnaffected() {
	t := v.c.t
	t.Helper()
	require.True(t, v.l.IsLeader(), "the leader changed")
	require.Equal(t, v.term, v.l.Server().Node().Status().Term)
	beats := func() int64 {
		st, err := v.l.Server().Service().Status(t.(*testing.T).Context())
		require.NoError(t, err)
		return st.LastHeartbeats[v.w.ID()].UnixNano()
	}
	before := beats()
	eventually.True(t, "a heartbeat of the worker", func() bool { return beats() > before })
	ok, err := v.a.RequestExecutors(2)
	require.NoError(t, err)
	require.True(t, ok, "the application's request was refused")
	for kind, n := range map[string]int{testpeer.DidLoseMaster: 0, "ReconnectWorker": 0, "MasterChanged": 0,
		"KillExecutor": 0, "LaunchExecutor": 2} {
		assert.Equal(t, n, v.w.Log().Count(kind), "%s at the worker", kind)
	}
	for kind, n := range map[string]int{testpeer.DidLoseMaster: 0, "MasterChanged": 0,
		"ExecutorAdded": 2, "ApplicationRemoved": 0} {
		assert.Equal(t, n, v.a.Log().Count(kind), "%s at the application", kind)
	}
	assert.Len(t, v.c.waitRunning(v.a, 2), 2, "an executor has ended")
	assert.Zero(t, ended(v.a))
}

// dial connects to the leader from the given source address.
func (v *bystanders) dial(from string) (*net.TCPConn, error) {
	d := net.Dialer{Timeout: 20 * time.Second, LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	nc, err := d.Dial("tcp", v.l.String())
	if err != nil {
		return nil, err
	}
	return nc.(*net.TCPConn), nc.SetDeadline(time.Now().Add(eventually.Timeout))
}

// send writes b on a new connection and returns everything received until the master closes it.
func (v *bystanders) send(t *testing.T, from string, b []byte) string {
	t.Helper()
	nc, err := v.dial(from)
	require.NoError(t, err)
	defer nc.Close()
	if _, err := nc.Write(b); err != nil {
		return ""
	}
	response, err := io.ReadAll(nc)
	assert.NotErrorIs(t, err, os.ErrDeadlineExceeded, "%.40q: the connection was not closed", b)
	return string(response)
}

func TestNoiseOnTheClusterPort(t *testing.T) {
	t.Parallel()
	v := newBystanders(t)
	from := harness.NewHost(t)
	for _, verb := range []string{"GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "PATCH", "TRACE", "CONNECT"} {
		got := v.send(t, from, []byte(verb+" /json/ HTTP/1.1\r\nHost: x\r\n\r\n"))
		assert.Regexp(t, `^HTTP/1\.1 400 `, got, verb)
		assert.Contains(t, got, v.l.WebURL(), verb)
	}
	length := func(n int64, rest ...byte) []byte {
		return append(binary.BigEndian.AppendUint64(nil, uint64(n)), rest...)
	}
	for name, b := range map[string][]byte{
		"TLS hello":       append([]byte{0x16, 3, 1, 2, 0, 1, 0, 1, 0xFC, 3, 3}, bytes.Repeat([]byte{7}, 505)...),
		"negative length": length(-1, 9, 9, 9),
		"most negative":   length(-1<<63, 9),
		"zero length":     length(0, 3),
		"2 GiB":           length(1<<31, 3, 0, 0),
		"2^62":            length(1<<62, 3, 0, 0),
		"no frame type":   length(9, 77),
		"internal magic":  append([]byte{0xA7}, bytes.Repeat([]byte{0xFF}, 300)...),
		"text":            []byte("xyzzy\n"),
	} {
		t.Run(name, func(t *testing.T) {
			assert.NotRegexp(t, `^HTTP`, v.send(t, from, b), "answer")
		})
	}
	v.checkUnaffected()
}

// Connections that send nothing, half a frame, or one byte at a time do not delay other peers.
func TestHalfOpenAndSlowConnections(t *testing.T) {
	slow(t)
	t.Parallel()
	v := newBystanders(t)
	from := harness.NewHost(t)
	frames := realFrames(t)
	var wg sync.WaitGroup
	stop := make(chan struct{})
	slow := func(nc net.Conn, b []byte) {
		defer nc.Close()
		for _, x := range b {
			if _, err := nc.Write([]byte{x}); err != nil {
				return
			}
			select {
			case <-stop:
				return
			case <-time.After(20 * time.Millisecond):
			}
		}
	}
	var open []net.Conn
	for i := range 60 {
		nc, err := v.dial(from)
		require.NoError(t, err)
		f := frames[i%len(frames)]
		switch i % 3 {
		case 0: // silent
			open = append(open, nc)
		case 1: // half of a frame, then nothing
			_, err := nc.Write(f[:len(f)/2])
			assert.NoError(t, err)
			open = append(open, nc)
		case 2:
			wg.Go(func() { slow(nc, f) })
		}
	}
	v.checkUnaffected()
	close(stop)
	wg.Wait()
	for _, nc := range open {
		_ = nc.Close()
	}
}

// realFrames reads the captured frames and replaces their host with one where nothing listens, because the master
// connects back to the addresses in them. Nothing listens on the captures' other network, 127.108.39.0/24, either.
func realFrames(t *testing.T) [][]byte {
	t.Helper()
	names, err := filepath.Glob("../../transport/spark/sparkmsg/testdata/*/*.bin")
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(names), 100)
	var out [][]byte
	for _, name := range names {
		b, err := os.ReadFile(name)
		require.NoError(t, err)
		out = append(out, bytes.ReplaceAll(b, []byte("127.0.0.1"), []byte("127.7.7.7")))
	}
	return out
}

// mutate returns a corrupted copy of a frame. Usually only the message is corrupted, so that the master decodes it;
// whole reports whether the framing is intact.
func mutate(rng *rand.Rand, b []byte) (out []byte, whole bool) {
	f, err := frame.NewReader(bytes.NewReader(b)).Next()
	if err != nil || rng.IntN(5) == 0 {
		return damage(rng, bytes.Clone(b)), false
	}
	f.Body = damage(rng, bytes.Clone(f.Body))
	return frame.Append(nil, f), true
}

func damage(rng *rand.Rand, b []byte) []byte {
	for range 1 + rng.IntN(4) {
		if len(b) < 2 {
			return b
		}
		i := rng.IntN(len(b))
		switch rng.IntN(6) {
		case 0:
			b[i] ^= 1 << rng.IntN(8)
		case 1:
			b[i] = byte(rng.IntN(256))
		case 2:
			b = b[:i]
		case 3: // duplicate a range
			j := min(len(b), i+1+rng.IntN(64))
			b = append(b[:j:j], b[i:]...)
		case 4: // delete a range
			b = append(b[:i:i], b[min(len(b), i+1+rng.IntN(16)):]...)
		case 5: // a length or a handle
			if i+4 <= len(b) {
				binary.BigEndian.PutUint32(b[i:],
					[]uint32{0, 1, 0x7E0000, 0x7E0001, 0x7FFFFFFF, 0x80000000, 0xFFFFFFFF}[rng.IntN(7)])
			}
		}
	}
	return b
}

// S27: mutated captures arrive on many connections. The masters survive, release their memory and goroutines, keep a
// consistent state, and do not disturb other peers.
func TestMutatedFrames(t *testing.T) {
	v := newBystanders(t)
	total, senders := 10_000, 4
	if testing.Short() {
		total = 800
	}
	frames := realFrames(t)
	goroutines, heap := runtime.NumGoroutine(), heapBytes()
	var wg sync.WaitGroup
	for s := range senders {
		from := harness.NewHost(t)
		rng := rand.New(rand.NewPCG(27, uint64(s)))
		wg.Go(func() {
			for sent := 0; sent < total/senders; {
				n, err := v.batch(rng, from, frames)
				if !assert.NoError(t, err) {
					return
				}
				sent += n
			}
		})
	}
	wg.Wait()
	v.checkUnaffected()
	_, body := v.l.get("/metrics")
	assert.Contains(t, body, `raftmaster_decode_errors_total{reason="frame"}`, "no decode error was counted")
	eventually.NoError(t, "goroutines and memory to be released", func() error {
		g, h := runtime.NumGoroutine(), heapBytes()
		if g > goroutines+20 || h > heap+48<<20 {
			return fmt.Errorf("%d goroutines and %d KiB of heap; before %d and %d", g, h>>10, goroutines, heap>>10)
		}
		return nil
	})
}

func heapBytes() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// batch sends a few frames on one connection, the last of which may break it, and waits until the master has read them.
func (v *bystanders) batch(rng *rand.Rand, from string, frames [][]byte) (int, error) {
	nc, err := v.dial(from)
	if err != nil {
		return 0, err
	}
	defer nc.Close()
	var b []byte
	n := 0
	for whole := true; whole && n < 8; n++ {
		var f []byte
		f, whole = mutate(rng, frames[rng.IntN(len(frames))])
		b = append(b, f...)
	}
	if _, err := nc.Write(b); err != nil {
		return n, nil // closed at a bad frame
	}
	if err := nc.CloseWrite(); err != nil {
		return n, nil
	}
	_, err = io.Copy(io.Discard, nc)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return n, fmt.Errorf("the connection was not closed: %w", err)
	}
	return n, nil
}

// S27: an undecodable registration is dropped, or answered with a failure if it was an ask (docs/PROTOCOL.md). The
// connection stays open and the state is unchanged.
func TestRegistrationThatCannotBeDecoded(t *testing.T) {
	t.Parallel()
	v := newBystanders(t)
	host := harness.NewHost(t)
	self := &frame.Address{Host: host, Port: driverPort}
	before := v.l.Server().State()
	const copies = 50 // of each message; far more than the commands of the set-up
	for _, wire := range []sparkmsg.WireVersion{sparkmsg.WireB, sparkmsg.WireE} {
		good := registration(t, wire, self)
		foreign := bytes.Replace(good, []byte("DeployMessages$RegisterApplication"),
			[]byte("DeployMessages$RegisterApplicatiom"), 1)
		inside := bytes.Replace(good, []byte("deploy.ApplicationDescription"), []byte("deploy.ApplicationDescriptiom"),
			1)
		require.NotEqual(t, good, foreign, "the registration lacks an expected class name")
		require.NotEqual(t, good, inside, "the registration lacks an expected class name")
		for name, content := range map[string][]byte{
			"truncated": good[:len(good)-1], "half": good[:len(good)/2], "foreign class": foreign,
			"foreign class inside": inside, "stream header only": good[:4],
		} {
			t.Run(wire.String()+" "+name, func(t *testing.T) {
				nc, err := v.dial(host)
				require.NoError(t, err)
				defer nc.Close()
				request := func(typ frame.Type, id int64, endpoint string, content []byte) {
					t.Helper()
					to := v.l.Address()
					body := frame.AppendRequest(nil, frame.Request{
						Sender: self, Receiver: &to, Endpoint: endpoint, Content: content,
					})
					_, err := nc.Write(frame.Append(nil, frame.Frame{Type: typ, RequestID: id, Body: body}))
					require.NoError(t, err)
				}
				in := frame.NewReader(nc)
				expect := func(typ frame.Type, id int64) {
					t.Helper()
					f, err := in.Next()
					require.NoError(t, err, "no response to request %d", id)
					require.Equal(t, typ, f.Type)
					require.Equal(t, id, f.RequestID)
				}
				for id := range int64(copies) {
					request(frame.OneWayMessage, 0, "Master", content)
					request(frame.RPCRequest, id, "Master", content)
					expect(frame.RPCFailure, id)
				}
				check, err := sparkmsg.Encode(&sparkmsg.CheckExistence{Name: "Master"}, wire)
				require.NoError(t, err)
				request(frame.RPCRequest, copies, "endpoint-verifier", check)
				expect(frame.RPCResponse, copies)
			})
		}
	}
	v.checkUnaffected()

	// checkUnaffected has committed a request, so any command that the registrations caused has been applied too.
	// Late commands of the set-up also raise the log index, so it has only a bound.
	after := v.l.Server().State()
	assert.Less(t, after.Index()-before.Index(), uint64(copies), "new log entries")
	appsBefore, _ := before.Counters()
	appsAfter, _ := after.Counters()
	assert.Equal(t, appsBefore, appsAfter, "applications that have been registered")
	assert.Equal(t, before.Totals(), after.Totals())
}

// registration returns the encoded RegisterApplication of a driver at the given address.
func registration(t *testing.T, wire sparkmsg.WireVersion, driver *frame.Address) []byte {
	t.Helper()
	desc := &sparkmsg.ApplicationDescription{
		Name: "x", User: "u", AppUIURL: "http://" + driver.Host + ":4040",
		DefaultProfile: sparkmsg.ResourceProfile{
			ExecutorResources: []sparkmsg.ExecutorResourceRequest{{ResourceName: "memory", Amount: 512}},
			TaskResources:     []sparkmsg.TaskResourceRequest{{ResourceName: "cpus", Amount: 1}},
		},
		Command: sparkmsg.Command{MainClass: "m"},
	}
	require.NoError(t, desc.Bind(wire))
	b, err := sparkmsg.Encode(&sparkmsg.RegisterApplication{AppDescription: desc,
		Driver: sparkmsg.EndpointRef{Name: "AppClient", Address: driver}}, wire)
	require.NoError(t, err)
	return b
}
