package workerui

import (
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

// lengthKey identifies one version of a compressed file.
type lengthKey struct {
	dir, name   string
	size, mtime int64
}

// lengthCache caches the uncompressed lengths of rolled files, like Spark's Utils.getFileLength. Byte offsets span all
// files of a log, and gzip's own length field is only 32 bits wide, so finding a length means decompressing the file.
type lengthCache struct {
	measuring *semaphore.Weighted
	capacity  int

	mu      sync.Mutex
	entries map[lengthKey]int64
}

// newLengthCache returns a cache for the files of one log plus extra entries. Every request needs all lengths of its
// log; if they did not fit, each request would time out at a different file and byte offsets would keep shifting.
func newLengthCache(extra int) *lengthCache {
	return &lengthCache{
		measuring: semaphore.NewWeighted(maxMeasurements),
		capacity:  maxLogFiles + extra,
		entries:   map[lengthKey]int64{},
	}
}

func (c *lengthCache) get(k lengthKey) (int64, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, ok := c.entries[k]
	return n, ok
}

// put evicts a random entry if the cache is full. Every request scans all files of a log, which would defeat LRU.
func (c *lengthCache) put(k lengthKey, n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for old := range c.entries {
		if len(c.entries) < c.capacity {
			break
		}
		delete(c.entries, old)
	}
	c.entries[k] = n
}

// measure sets the uncompressed sizes of the files and of the whole log. It starts with the newest file. If a file
// cannot be measured within timeout, it and all older ones are replaced by a notice.
func (h *Handler) measure(ctx context.Context, l *logFiles, shown string, timeout time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for i, f := range slices.Backward(l.files) {
		if !f.gzip {
			continue
		}
		n, err := h.uncompressedLength(limited, l, i, shown)
		if err == nil {
			l.files[i].size = n
			continue
		}
		if isChanging(err) || ctx.Err() != nil {
			return err
		}
		l.omitted = "cannot read " + f.name
		if limited.Err() != nil {
			l.omitted = "timed out decompressing " + f.name + " (the download includes it)"
		}
		l.files = l.files[i+1:]
		break
	}
	if l.omitted != "" {
		notice := fmt.Sprintf("[raftmaster worker: older log files omitted: %s; see %s]\n", l.omitted, shown)
		l.files = slices.Insert(l.files, 0, logFile{text: notice, size: int64(len(notice))})
	}
	for _, f := range l.files {
		l.size += f.size
	}
	return nil
}

// uncompressedLength returns the length of file i. For a corrupt file, that is the length of its readable part.
func (h *Handler) uncompressedLength(ctx context.Context, l *logFiles, i int, shown string) (int64, error) {
	f := l.files[i]
	key := lengthKey{shown, f.name, f.info.Size(), f.info.ModTime().UnixNano()}
	if n, ok := h.lengths.get(key); ok {
		return n, nil
	}
	if err := h.lengths.measuring.Acquire(ctx, 1); err != nil {
		return 0, err
	}
	defer h.lengths.measuring.Release(1)
	file, err := l.openRolled(i)
	if err != nil {
		return 0, err
	}
	defer closeReadOnly(file)

	var n int64
	r, err := decompress(ctx, file)
	if err == nil {
		n, err = io.Copy(io.Discard, r)
	}
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	if err != nil {
		h.throttle.Logger(h.opts.Log, "corrupt").Warn("compressed log file is corrupt",
			"dir", shown, "file", f.name, "error", err)
	}
	h.lengths.put(key, n)
	return n, nil
}

// decompress returns a reader for the content of a gzip file, from its start. Reads fail once ctx is done.
func decompress(ctx context.Context, file *os.File) (io.Reader, error) {
	return gzip.NewReader(contextReader{ctx, io.NewSectionReader(file, 0, math.MaxInt64)})
}

type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (c contextReader) Read(b []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(b)
}
