package uibase

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/klauspost/compress/gzhttp"
)

// Content types as Spark's web UI sends them.
const (
	HTML      = "text/html;charset=utf-8"
	PlainText = "text/plain;charset=utf-8"
	SparkJSON = "text/json;charset=utf-8"
)

const (
	// ChunkBytes is the largest single write to a client.
	ChunkBytes = 32 << 10
	// ChunkTimeout is the time that the client has to read one chunk.
	ChunkTimeout = 8 * time.Second

	responseTimeout = time.Minute
)

// PacedWriter writes a response in chunks, each with its own deadline. A slow client can continue, while one that has
// stopped reading is disconnected after ChunkTimeout.
type PacedWriter struct {
	http.ResponseWriter
	deadline time.Time
}

// NewPacedWriter returns a writer that must finish the whole response within timeout.
func NewPacedWriter(w http.ResponseWriter, timeout time.Duration) *PacedWriter {
	return &PacedWriter{w, time.Now().Add(timeout)}
}

// Write implements io.Writer.
func (p *PacedWriter) Write(b []byte) (int, error) {
	rc := http.NewResponseController(p.ResponseWriter)
	sent := 0
	for chunk := range slices.Chunk(b, ChunkBytes) {
		deadline := time.Now().Add(ChunkTimeout)
		if deadline.After(p.deadline) {
			deadline = p.deadline
		}
		// httptest.ResponseRecorder does not support deadlines.
		if err := rc.SetWriteDeadline(deadline); err != nil && !errors.Is(err, http.ErrNotSupported) {
			return sent, err
		}
		n, err := p.ResponseWriter.Write(chunk)
		sent += n
		if err != nil {
			return sent, err
		}
	}
	return sent, nil
}

// compress offers gzip only, as Spark does; a zstd encoder would cost megabytes per response. NewWrapper fails only on
// invalid options.
var compress, _ = gzhttp.NewWrapper(gzhttp.EnableZstd(false))

// Buffered returns a handler that sends the response of next only after next has returned. A client that does not read
// then holds none of the resources of next. It suits small responses.
func Buffered(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		out := &bufferedResponse{ResponseWriter: w}
		next(out, r)
		// An error means that the client is gone, and net/http closes the connection.
		_, _ = NewPacedWriter(w, responseTimeout).Write(out.body.Bytes())
	}
}

type bufferedResponse struct {
	http.ResponseWriter
	body bytes.Buffer
}

func (b *bufferedResponse) Write(p []byte) (int, error) { return b.body.Write(p) }

// WriteBody sends a complete response.
func WriteBody(w http.ResponseWriter, r *http.Request, status int, contentType string, body []byte) {
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	write := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(status)
		if r.Method != http.MethodHead {
			_, _ = w.Write(body) // the buffer accepts everything
		}
	})
	// A compressor takes about a megabyte, which an outsider must not hold for each connection.
	Buffered(compress(write))(w, r)
}

// Stream sends the output of write with status 200, without holding all of it in memory. If write fails, Stream aborts
// the connection, so that the client cannot mistake the truncated response for a complete one.
func Stream(w http.ResponseWriter, r *http.Request, log hclog.Logger, contentType string, write func(io.Writer) error) {
	var err error
	w.Header().Set("Content-Type", contentType)
	stream := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		out := &countingWriter{buffer: bufio.NewWriterSize(w, ChunkBytes)}
		if r.Method == http.MethodHead {
			out.buffer.Reset(io.Discard)
		}
		err = write(out)
		if err == nil {
			// This has no effect if the response has outgrown the buffer, because the header has then been sent.
			w.Header().Set("Content-Length", strconv.Itoa(out.n))
			err = out.buffer.Flush()
		}
	})
	compress(stream)(NewPacedWriter(w, responseTimeout), r)
	if err != nil {
		log.Debug("response aborted", "path", r.URL.Path, "remote", r.RemoteAddr, "error", err)
		panic(http.ErrAbortHandler)
	}
}

type countingWriter struct {
	buffer *bufio.Writer
	n      int
}

func (c *countingWriter) Write(b []byte) (int, error) {
	c.n += len(b)
	return c.buffer.Write(b)
}

// StreamJSON sends o in the format of Spark's /json/.
func StreamJSON(w http.ResponseWriter, r *http.Request, log hclog.Logger, o Object) {
	Stream(w, r, log, SparkJSON, func(w io.Writer) error { return WriteJSON(w, o) })
}
