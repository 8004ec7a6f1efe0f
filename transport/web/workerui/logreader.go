package workerui

import (
	"context"
	"errors"
	"io"
	"os"
)

// logReader is an io.ReadSeeker over the concatenated files of a log. It keeps one file open at a time.
type logReader struct {
	ctx    context.Context
	l      *logFiles
	pos    int64
	cur    int   // index of the open file, or -1
	start  int64 // offset of the open file in the log
	file   *os.File
	gunzip io.Reader // decompresses file, if necessary
	at     int64     // position of gunzip in the uncompressed data
}

func (l *logFiles) reader(ctx context.Context) *logReader {
	return &logReader{ctx: ctx, l: l, cur: -1}
}

func (r *logReader) close() {
	if r.file != nil && r.file != r.l.live {
		closeReadOnly(r.file)
	}
	r.file = nil
	r.gunzip = nil
	r.cur = -1
}

// Seek implements io.Seeker. It does no I/O.
func (r *logReader) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekCurrent:
		offset += r.pos
	case io.SeekEnd:
		offset += r.l.size
	}
	if offset < 0 {
		return 0, errors.New("seek before the start of the log")
	}
	r.pos = offset
	return offset, nil
}

// Read implements io.Reader. It returns io.EOF at the listed size, even if the log has grown, and io.ErrUnexpectedEOF
// if a file has shrunk.
func (r *logReader) Read(b []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	if r.pos >= r.l.size {
		return 0, io.EOF
	}
	if len(b) == 0 {
		return 0, nil
	}
	if err := r.find(); err != nil {
		return 0, err
	}
	inside := r.pos - r.start
	b = b[:min(int64(len(b)), r.l.files[r.cur].size-inside)]
	n, err := r.readFile(b, inside)
	r.pos += int64(n)
	if n > 0 {
		return n, nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return 0, err
}

// find opens the file that contains pos.
func (r *logReader) find() error {
	start := int64(0)
	for i, f := range r.l.files {
		if r.pos >= start+f.size {
			start += f.size
			continue
		}
		if r.cur == i {
			return nil
		}
		r.close()
		file, err := r.l.open(i)
		if err != nil {
			return err
		}
		r.file = file
		r.cur = i
		r.start = start
		return nil
	}
	return io.EOF
}

// open returns file i, or nil if that is a notice.
func (l *logFiles) open(i int) (*os.File, error) {
	switch {
	case l.files[i].text != "":
		return nil, nil
	case l.live != nil && i == len(l.files)-1:
		return l.live, nil
	}
	return l.openRolled(i)
}

func (r *logReader) readFile(b []byte, inside int64) (int, error) {
	f := r.l.files[r.cur]
	if f.text != "" {
		return copy(b, f.text[inside:]), nil
	}
	if !f.gzip {
		return r.file.ReadAt(b, inside)
	}
	if r.gunzip == nil || r.at > inside {
		gunzip, err := decompress(r.ctx, r.file)
		if err != nil {
			return 0, err
		}
		r.gunzip = gunzip
		r.at = 0
	}
	skipped, err := io.CopyN(io.Discard, r.gunzip, inside-r.at)
	r.at += skipped
	if err != nil {
		return 0, err
	}
	n, err := r.gunzip.Read(b)
	r.at += int64(n)
	return n, err
}
