package frame

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// recordedFrames returns the frames recorded between real Spark processes, by file.
func recordedFrames(t testing.TB) map[string][]byte {
	t.Helper()
	files, err := filepath.Glob("../sparkmsg/testdata/spark-*/*.bin")
	require.NoError(t, err)
	out := make(map[string][]byte)
	for _, file := range files {
		raw, err := os.ReadFile(file)
		require.NoError(t, err)
		out[file] = raw
	}
	require.GreaterOrEqual(t, len(out), 250, "recordings found")
	return out
}

func TestRecordedFramesRoundTrip(t *testing.T) {
	for file, raw := range recordedFrames(t) {
		f, err := NewReader(bytes.NewReader(raw)).Next()
		require.NoError(t, err, file)
		if f.Type == RPCRequest || f.Type == OneWayMessage {
			req, err := ParseRequest(f.Body)
			require.NoError(t, err, file)
			f.Body = AppendRequest(nil, req)
		}
		assert.Equal(t, raw, Append(nil, f), "%s: bytes changed", file)
	}
}

// A worker's first message is CheckExistence.
func TestFirstMessageOfAWorker(t *testing.T) {
	raw := recordedFrames(t)["../sparkmsg/testdata/spark-3.5.9/worker-to-master-CheckExistence.bin"]
	f, err := NewReader(bytes.NewReader(raw)).Next()
	require.NoError(t, err)
	assert.Equal(t, RPCRequest, f.Type)
	assert.EqualValues(t, 0x6AFDDBA53D52B549, f.RequestID)
	assert.Len(t, f.Body, 170)
	req, err := ParseRequest(f.Body)
	require.NoError(t, err)
	want := Request{
		Sender: &Address{"127.0.0.1", 21010}, Receiver: &Address{"127.0.0.1", 21000}, Endpoint: "endpoint-verifier",
		Content: req.Content,
	}
	assert.Equal(t, want, req)
	assert.Equal(t, []byte{0xAC, 0xED, 0, 5}, req.Content[:min(4, len(req.Content))])
}

func TestFramesSplitAndMergedAnywhere(t *testing.T) {
	frames := []Frame{
		{Type: RPCRequest, RequestID: 1, Body: []byte("ask")},
		{Type: OneWayMessage, Body: bytes.Repeat([]byte("x"), 100_000)},
		{Type: RPCResponse, RequestID: -1, Body: []byte{}},
		{Type: RPCFailure, RequestID: 1 << 62, Body: []byte("text")},
	}
	var stream []byte
	for _, f := range frames {
		stream = Append(stream, f)
	}
	for name, r := range map[string]io.Reader{
		"whole": bytes.NewReader(stream), "bytes": iotest.OneByteReader(bytes.NewReader(stream)),
		"halves":          iotest.HalfReader(bytes.NewReader(stream)),
		"data with error": iotest.DataErrReader(bytes.NewReader(stream)),
	} {
		reader := NewReader(r)
		for i, want := range frames {
			got, err := reader.Next()
			require.NoError(t, err, "%s: frame %d", name, i)
			require.Equal(t, want, got, "%s: frame %d", name, i)
		}
		_, err := reader.Next()
		assert.ErrorIs(t, err, io.EOF, name)
	}
}

func TestStreamEndingInsideAFrame(t *testing.T) {
	raw := Append(nil, Frame{Type: RPCRequest, RequestID: 7, Body: []byte("body")})
	for n := 1; n < len(raw); n++ {
		_, err := NewReader(bytes.NewReader(raw[:n])).Next()
		assert.ErrorIs(t, err, ErrTruncated, "after %d bytes", n)
		assert.ErrorIs(t, err, io.ErrUnexpectedEOF, "after %d bytes", n)
	}
	broken := errors.New("reset")
	_, err := NewReader(io.MultiReader(bytes.NewReader(raw[:20]), iotest.ErrReader(broken))).Next()
	assert.ErrorIs(t, err, broken)
}

func header(length uint64, typ byte, rest ...byte) []byte {
	return append(append(binary.BigEndian.AppendUint64(nil, length), typ), rest...)
}

func TestInvalidLengthsAreRejected(t *testing.T) {
	for name, raw := range map[string][]byte{
		"zero":         header(0, 9),
		"negative":     header(1<<63, 9),
		"minus one":    header(1<<64-1, 9),
		"no body size": header(12, 9),
		"short ask":    header(20, 3, make([]byte, 20)...),
		"over default": header(DefaultMax+1, 9),
		"HTTP":         []byte("GET /v1/submissions/status/x HTTP/1.1\r\n"),
	} {
		_, err := NewReader(bytes.NewReader(raw)).Next()
		var s *SizeError
		assert.ErrorAs(t, err, &s, name)
	}
}

func TestLimitCanBeRaisedForRegisteredPeers(t *testing.T) {
	raw := Append(nil, Frame{Type: OneWayMessage, Body: make([]byte, DefaultMax)})
	r := NewReader(bytes.NewReader(raw))
	r.SetMaxFrame(RegisteredMax)
	f, err := r.Next()
	require.NoError(t, err)
	assert.Len(t, f.Body, DefaultMax)
	r = NewReader(bytes.NewReader(raw))
	r.SetMaxFrame(-5)
	_, err = r.Next()
	var s *SizeError
	require.ErrorAs(t, err, &s)
	assert.EqualValues(t, minFrame, s.Max)
}

func TestBodySizeMustFitTheFrame(t *testing.T) {
	raw := Append(nil, Frame{Type: OneWayMessage, Body: []byte("body")})
	for _, declared := range []uint32{3, 5, 0, 1 << 31, 1<<32 - 1} {
		binary.BigEndian.PutUint32(raw[9:], declared)
		_, err := NewReader(bytes.NewReader(raw)).Next()
		assert.Regexp(t, fmt.Sprintf("declares a body of %d bytes but has 4$", int32(declared)), fmt.Sprint(err))
	}
}

func TestOtherMessageTypesAreRefused(t *testing.T) {
	files, err := filepath.Glob("testdata/refused-*.bin") // block transfers between executors
	require.NoError(t, err)
	require.Len(t, files, 6)
	raws := [][]byte{header(100, 255, make([]byte, 100)...)}
	for _, file := range files {
		raw, err := os.ReadFile(file)
		require.NoError(t, err)
		raws = append(raws, raw)
	}
	for _, raw := range raws {
		_, err := NewReader(bytes.NewReader(raw)).Next()
		assert.EqualError(t, err, fmt.Sprint("frame: unsupported message type ", raw[8]))
	}
}

func TestDeclaredLengthIsNotPreallocated(t *testing.T) {
	raw := header(RegisteredMax, 9, 0, 0xFF, 0xFF, 0xF3, 'x')
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r := NewReader(bytes.NewReader(raw))
	r.SetMaxFrame(RegisteredMax)
	_, err := r.Next()
	assert.ErrorIs(t, err, ErrTruncated)
	runtime.ReadMemStats(&after)
	assert.LessOrEqual(t, after.TotalAlloc-before.TotalAlloc, uint64(64<<10),
		"bytes allocated for a body of which one byte arrived")
}

func TestRequestWithAbsentAddressesAndRareNames(t *testing.T) {
	for _, want := range []Request{
		{Endpoint: "Worker", Content: []byte{1}},
		{Sender: &Address{"h", 0}, Endpoint: "", Content: []byte{1}},
		{Receiver: &Address{"::1", 65535}, Endpoint: "endpoint-verifier", Content: []byte{1, 2}},
		{Sender: &Address{"h\u00f6st\x00\U0001F600", -1}, Endpoint: "e", Content: []byte{1}},
	} {
		got, err := ParseRequest(AppendRequest(nil, want))
		require.NoError(t, err)
		assert.Equal(t, want, got)
	}
}

func TestAddressesPrintAsSparkDoes(t *testing.T) {
	for a, want := range map[Address]string{
		{"h", 7077}: "h:7077", {"10.0.0.1", 1}: "10.0.0.1:1", {"::1", 7077}: "[::1]:7077",
		{"[::1]", 7077}: "[::1]:7077",
	} {
		assert.Equal(t, want, a.String())
	}
}

func TestMalformedRequestsAreRefused(t *testing.T) {
	good := AppendRequest(nil, Request{
		Sender: &Address{"secret", 1}, Receiver: &Address{"secret", 2}, Endpoint: "secret", Content: []byte{1},
	})
	bad := map[string][]byte{
		"presence":    {2},
		"long name":   append([]byte{0, 0, 0xFF, 0xFF}, make([]byte, 1<<16)...),
		"bad text":    {0, 0, 0, 2, 0xC0, 0x20, 1},
		"raw zero":    {0, 0, 0, 1, 0, 1},
		"half a pair": {0, 0, 0, 3, 0xED, 0xA0},
	}
	for n := range good {
		bad["cut at "+string(rune('0'+n))] = good[:n]
	}
	for name, body := range bad {
		_, err := ParseRequest(body)
		require.Error(t, err, name)
		assert.Regexp(t, `^frame: request `, err.Error(), name)
		assert.NotContains(t, err.Error(), "secret", name)
	}
}

func TestTypesHaveSparkNames(t *testing.T) {
	for typ, want := range map[Type]string{
		RPCRequest: "RpcRequest", RPCResponse: "RpcResponse", RPCFailure: "RpcFailure", OneWayMessage: "OneWayMessage",
		0: "Type(0)",
	} {
		assert.Equal(t, want, typ.String())
	}
}

func FuzzReader(f *testing.F) {
	for _, raw := range recordedFrames(f) {
		f.Add(raw)
	}
	f.Fuzz(func(t *testing.T, stream []byte) {
		r := NewReader(bytes.NewReader(stream))
		var back []byte
		for {
			frame, err := r.Next()
			if err != nil {
				break
			}
			back = Append(back, frame)
		}
		require.True(t, bytes.HasPrefix(stream, back), "re-encoded frames differ from the input")
	})
}

func FuzzParseRequest(f *testing.F) {
	for _, raw := range recordedFrames(f) {
		if frame, err := NewReader(bytes.NewReader(raw)).Next(); err == nil {
			f.Add(frame.Body)
		}
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		req, err := ParseRequest(body)
		if err == nil {
			require.Equal(t, body, AppendRequest(nil, req))
		}
	})
}

func TestBeginAndEndRequestMakeTheSameFrame(t *testing.T) {
	from, to := Address{Host: "127.0.0.1", Port: 7077}, Address{Host: "worker", Port: 1}
	for _, typ := range []Type{RPCRequest, OneWayMessage} {
		id := int64(0)
		if typ == RPCRequest {
			id = 42
		}
		for _, content := range []string{"", "x", strings.Repeat("long", 1000)} {
			r := Request{Sender: &from, Receiver: &to, Endpoint: "Worker", Content: []byte(content)}
			want := Append([]byte("before"), Frame{Type: typ, RequestID: id, Body: AppendRequest(nil, r)})
			got := append(BeginRequest([]byte("before"), typ, id, r), content...)
			EndRequest(got, len("before"))
			assert.Equal(t, want, got, "%s with %d bytes", typ, len(content))
		}
	}
}
