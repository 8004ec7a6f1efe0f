// Package logmask hides known secrets in the logs of jobs. Each byte of a secret becomes an asterisk, so offsets hold.
//
// The reader of a log chooses the range, which may cut through a secret or lie within one. A part must therefore be
// masked together with Margin bytes of the log on both sides.
package logmask

import (
	"bytes"
	"io"
	"regexp"
	"slices"
	"strconv"
)

const (
	// minFragment is the length of the shortest fragment that is masked. Shorter ones occur by chance.
	minFragment = 4
	chunkSize   = 32 << 10
)

// Mask is a set of secrets. The zero value hides nothing. It is safe for concurrent use.
type Mask struct {
	secrets [][]byte
	// fragmented lists the secrets whose fragments are masked too.
	fragmented [][]byte
	margin     int
}

// asciiRun matches the parts of a secret that stay intact when Spark decodes a log with another character set, or a
// range that ends inside a character.
var asciiRun = regexp.MustCompile(`[[:ascii:]]{8,}`)

// New returns a Mask for secrets as they are, as they appear in a quoted string, and for their longer ASCII parts.
func New(secrets ...string) Mask {
	var forms []string
	for _, s := range secrets {
		if s != "" {
			quoted := strconv.Quote(s)
			forms = append(forms, s, quoted[1:len(quoted)-1])
			forms = append(forms, asciiRun.FindAllString(s, -1)...)
		}
	}
	slices.Sort(forms)
	var m Mask
	for _, form := range slices.Compact(forms) {
		m.secrets = append(m.secrets, []byte(form))
		m.margin = max(m.margin, len(form)-1)
	}
	return m
}

// WithFragments returns a Mask that also hides secret, its beginning at the end of a log, which may be growing, and its
// end at the beginning of a log, whose older files may be gone. The writer of a log can use that to guess the secret
// one character at a time, so it suits only a secret that every job has anyway.
func (m Mask) WithFragments(secret string) Mask {
	added := New(secret)
	return Mask{
		secrets:    slices.Concat(m.secrets, added.secrets),
		fragmented: slices.Concat(m.fragmented, added.secrets),
		margin:     max(m.margin, added.margin),
	}
}

// Empty reports whether there is nothing to hide.
func (m Mask) Empty() bool { return len(m.secrets) == 0 }

// Margin returns the number of bytes that are needed before and after a part, as far as the log has them.
func (m Mask) Margin() int64 { return int64(m.margin) }

// Part masks the part of a log that lies between before and after.
func (m Mask) Part(before, part, after string) string {
	masked := m.apply([]byte(before + part + after))
	return string(masked[len(before):][:len(part)])
}

// apply returns a masked copy of text. Secrets may overlap.
func (m Mask) apply(text []byte) []byte {
	masked := bytes.Clone(text)
	hide := func(start, length int) {
		for i := range length {
			masked[start+i] = '*'
		}
	}
	for _, secret := range m.secrets {
		for at := 0; ; at++ {
			i := bytes.Index(text[at:], secret)
			if i < 0 {
				break
			}
			at += i
			hide(at, len(secret))
		}
	}
	for _, secret := range m.fragmented {
		for n := minFragment; n < len(secret); n++ {
			if bytes.HasPrefix(text, secret[len(secret)-n:]) {
				hide(0, n)
			}
			if bytes.HasSuffix(text, secret[:n]) {
				hide(len(text)-n, n)
			}
		}
	}
	return masked
}

// Reader is like Part for a part that is read from r. It reads ahead, and returns an error of r after the bytes that
// precede it.
func (m Mask) Reader(before string, r io.Reader, after string) io.Reader {
	if m.Empty() {
		return r
	}
	return &reader{mask: m, source: r, window: []byte(before), done: len(before), after: after}
}

type reader struct {
	mask   Mask
	source io.Reader
	after  string

	window []byte // unmasked bytes, of which the first done are only context
	done   int
	ready  []byte // masked bytes that Read has not returned
	err    error  // of source
}

func (r *reader) Read(p []byte) (int, error) {
	for len(r.ready) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.fill()
	}
	n := copy(p, r.ready)
	r.ready = r.ready[n:]
	return n, nil
}

// fill reads from the source once, and masks the bytes that have enough context.
func (r *reader) fill() {
	size := len(r.window)
	r.window = slices.Grow(r.window, chunkSize)
	var n int
	n, r.err = r.source.Read(r.window[size : size+chunkSize])
	r.window = r.window[:size+n]
	end := max(r.done, len(r.window)-r.mask.margin)
	if r.err != nil {
		end = len(r.window)
		r.window = append(r.window, r.after...)
	}
	r.ready = r.mask.apply(r.window)[r.done:end]
	r.done = min(end, r.mask.margin)
	r.window = slices.Delete(r.window, 0, end-r.done)
}
