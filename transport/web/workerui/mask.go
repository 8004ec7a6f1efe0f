package workerui

import (
	"context"
	"io"

	"raftmaster/transport/web/logmask"
)

// maxLookBehind is the size up to which a compressed file is decompressed only for the last bytes before a part. After
// a larger one, the rest of a secret is treated as at the beginning of a log.
const maxLookBehind = 8 << 20

// maskedReader is an io.ReadSeeker over a log with its secrets hidden.
type maskedReader struct {
	raw  *logReader
	mask logmask.Mask
	pos  int64
	// stream continues at pos. It is nil after a Seek.
	stream io.Reader
}

func (h *Handler) maskedReader(ctx context.Context, l *logFiles) *maskedReader {
	return &maskedReader{raw: l.reader(ctx), mask: h.opts.Mask()}
}

func (r *maskedReader) close() { r.raw.close() }

// Seek implements io.Seeker. It does no I/O.
func (r *maskedReader) Seek(offset int64, whence int) (int64, error) {
	r.raw.pos = r.pos // It has read ahead.
	r.stream = nil
	pos, err := r.raw.Seek(offset, whence)
	if err != nil {
		return 0, err
	}
	r.pos = pos
	return pos, nil
}

// Read implements io.Reader.
func (r *maskedReader) Read(b []byte) (int, error) {
	if r.stream == nil {
		r.raw.pos = r.marginStart()
		before := make([]byte, r.pos-r.raw.pos)
		if _, err := io.ReadFull(r.raw, before); err != nil {
			return 0, err
		}
		r.stream = r.mask.Reader(string(before), r.raw, "")
	}
	n, err := r.stream.Read(b)
	r.pos += int64(n)
	return n, err
}

// marginStart returns the offset from which the log must be read to mask the byte at pos.
func (r *maskedReader) marginStart() int64 {
	start := max(0, r.pos-r.mask.Margin())
	end := int64(0)
	for _, f := range r.raw.l.files {
		end += f.size
		if f.gzip && f.size > maxLookBehind && end <= r.pos {
			start = max(start, end)
		}
	}
	return start
}
