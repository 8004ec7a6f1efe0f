package uibase

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// One address holds at most its quota of the slots and waits in its own queue.
func TestG61_OneAddressCannotTakeAllSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, ctx := NewConcurrencyLimiter(8, 3), t.Context()
		for range 3 {
			require.True(t, l.Acquire(ctx, "a", 0), "free slot not granted")
		}
		assert.False(t, l.Acquire(ctx, "a", time.Second), "an address got more than its quota")
		queued := make(chan bool)
		go func() { queued <- l.Acquire(ctx, "a", time.Minute) }()
		synctest.Wait()
		for i := range 5 {
			assert.True(t, l.Acquire(ctx, fmt.Sprint("b", i), 0), "another address was rejected")
		}
		assert.False(t, l.Acquire(ctx, "c", 0), "the total limit was exceeded")
		l.Release("a")
		assert.True(t, <-queued, "the queued request did not get the released slot")
		canceled, cancel := context.WithCancel(ctx)
		cancel()
		assert.False(t, l.Acquire(canceled, "d", time.Minute), "a canceled request got a slot")
		for _, ip := range strings.Fields("a a a b0 b1 b2 b3 b4") {
			l.Release(ip)
		}
		for i := range 8 {
			assert.True(t, l.Acquire(ctx, fmt.Sprint("e", i), 0), "a slot has leaked")
		}
	})
}

// deadlineRecorder records the write deadlines set through http.ResponseController.
type deadlineRecorder struct {
	httptest.ResponseRecorder
	deadlines []time.Time
}

func (d *deadlineRecorder) SetWriteDeadline(t time.Time) error {
	d.deadlines = append(d.deadlines, t)
	return nil
}

func TestPacedWriterRespectsTotalDeadline(t *testing.T) {
	w := &deadlineRecorder{ResponseRecorder: *httptest.NewRecorder()}
	p := NewPacedWriter(w, time.Second)
	latest := time.Now().Add(time.Second)
	n, err := p.Write(make([]byte, 2*ChunkBytes+1))
	assert.Equal(t, 2*ChunkBytes+1, n, "Write")
	assert.NoError(t, err)
	require.Len(t, w.deadlines, 3)
	assert.LessOrEqual(t, w.deadlines[2], latest)
}

// Stream sets Content-Length before its final flush, which must have no effect once the header has been sent.
func TestStreamContentLength(t *testing.T) {
	for _, size := range []int{0, 10, 5000, ChunkBytes, ChunkBytes + 1, 3*ChunkBytes + 7} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			Stream(w, r, hclog.NewNullLogger(), PlainText, func(w io.Writer) error {
				_, err := io.Copy(w, iotest.OneByteReader(strings.NewReader(strings.Repeat("x", size))))
				return err
			})
		}))
		for _, plain := range []bool{true, false} {
			client := http.Client{Transport: &http.Transport{DisableCompression: plain, DisableKeepAlives: true}}
			resp, err := client.Get(s.URL)
			require.NoError(t, err)
			body, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			require.NoError(t, err, "size %d, plain %t", size, plain)
			assert.Equal(t, size, len(body), "size %d, plain %t", size, plain)
			if plain && size < ChunkBytes {
				assert.EqualValues(t, size, resp.ContentLength)
			}
		}
		s.Close()
	}
}

func TestQuoteRoundTrip(t *testing.T) {
	for _, s := range []string{"", "plain", `quote " backslash \`, "\b\t\n\f\r\x00\x1f", "ünïcode 😀",
		"</script>", "\u2028"} {
		var back string
		require.NoError(t, json.Unmarshal([]byte(quote(s)), &back), quote(s))
		assert.Equal(t, s, back)
	}
	assert.Equal(t, "\"a\uFFFDb\\u001B\"", quote("a\xffb\x1b"), "invalid UTF-8")
}
