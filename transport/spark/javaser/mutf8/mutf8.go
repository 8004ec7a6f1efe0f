// Package mutf8 converts between Go strings and Java's modified UTF-8 (java.io.DataInput, "Modified UTF-8"): U+0000 is
// two bytes, and a character beyond U+FFFF is a pair of three-byte surrogates.
//
// The conversion is lossless. A lone surrogate, which Java allows, is kept as its three bytes ED A0..BF xx in the Go
// string, although they are not valid UTF-8.
package mutf8

import (
	"fmt"
	"unicode/utf16"
	"unicode/utf8"
)

// Error reports malformed modified UTF-8 by position only.
type Error struct{ Offset int }

func (e *Error) Error() string { return fmt.Sprintf("mutf8: malformed at offset %d", e.Offset) }

// Decode returns the string that b encodes, or an *Error. It rejects overlong forms and raw zero bytes, which Java
// never writes, so that Append reproduces b exactly.
func Decode(b []byte) (string, error) {
	for i, c := range b {
		if c == 0 || c >= 0x80 {
			return decodeSlow(b, i)
		}
	}
	return string(b), nil
}

func decodeSlow(b []byte, i int) (string, error) {
	out := make([]byte, 0, len(b))
	out = append(out, b[:i]...)
	for i < len(b) {
		u, size := unit(b[i:])
		if size == 0 {
			return "", &Error{Offset: i}
		}
		i += size
		if !utf16.IsSurrogate(u) {
			out = utf8.AppendRune(out, u)
			continue
		}
		low, n := unit(b[i:])
		if r := utf16.DecodeRune(u, low); r != utf8.RuneError {
			out = utf8.AppendRune(out, r)
			i += n
		} else {
			out = append(out, b[i-size:i]...)
		}
	}
	return string(out), nil
}

// unit reads one UTF-16 code unit; size 0 means malformed.
func unit(b []byte) (u rune, size int) {
	if len(b) == 0 {
		return 0, 0
	}
	c := b[0]
	switch {
	case c != 0 && c < 0x80:
		return rune(c), 1
	case c&0xE0 == 0xC0 && len(b) >= 2 && b[1]&0xC0 == 0x80:
		u = rune(c&0x1F)<<6 | rune(b[1]&0x3F)
		if u >= 0x80 || u == 0 {
			return u, 2
		}
	case c&0xF0 == 0xE0 && len(b) >= 3 && b[1]&0xC0 == 0x80 && b[2]&0xC0 == 0x80:
		u = rune(c&0x0F)<<12 | rune(b[1]&0x3F)<<6 | rune(b[2]&0x3F)
		if u >= 0x800 {
			return u, 3
		}
	}
	return 0, 0
}

// Append appends s in modified UTF-8. Invalid UTF-8, other than a lone surrogate from Decode, is written as U+FFFD.
func Append(dst []byte, s string) []byte {
	for i := 0; i < len(s); {
		c := s[i]
		if c != 0 && c < 0x80 {
			dst = append(dst, c)
			i++
			continue
		}
		if c == 0 {
			dst = append(dst, 0xC0, 0x80)
			i++
			continue
		}
		r, n := utf8.DecodeRuneInString(s[i:])
		switch {
		case r == utf8.RuneError && n == 1:
			isSurrogate := c == 0xED && i+2 < len(s) && s[i+1]&0xE0 == 0xA0 && s[i+2]&0xC0 == 0x80
			if isSurrogate {
				dst = append(dst, s[i:i+3]...)
				n = 3
			} else {
				dst = append(dst, 0xEF, 0xBF, 0xBD)
			}
		case r >= 0x10000:
			high, low := utf16.EncodeRune(r)
			dst = appendUnit(appendUnit(dst, high), low)
		default:
			dst = append(dst, s[i:i+n]...)
		}
		i += n
	}
	return dst
}

func appendUnit(dst []byte, u rune) []byte {
	return append(dst, 0xE0|byte(u>>12), 0x80|byte(u>>6)&0xBF, 0x80|byte(u)&0xBF)
}

// Len returns the number of bytes that Append would add for s.
func Len(s string) int {
	n := 0
	for i := 0; i < len(s); i++ {
		if s[i] == 0 || s[i] >= 0x80 {
			return n + len(Append(nil, s[i:]))
		}
		n++
	}
	return n
}
