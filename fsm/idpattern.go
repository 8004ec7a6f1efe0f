package fsm

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Default id patterns: Java format strings for a timestamp and a number (Master.scala, Deploy.scala).
const (
	DefaultAppIDPattern    = "app-%s-%04d"
	DefaultDriverIDPattern = "driver-%s-%04d"
)

// maxNumberWidth bounds the width in %04d.
const maxNumberWidth = 20

// CheckIDPattern validates an id pattern. A pattern is literal text with %s for the stamp, %d, %4d or %04d for the
// number, their indexed forms (%1$s, %2$04d), and %%. Ids must not contain spaces or slashes, because they become parts
// of paths.
func CheckIDPattern(pattern string) error {
	_, err := formatID(pattern, "20060102150405", 0)
	return err
}

// showsNumber reports whether a pattern yields different ids for different numbers.
func showsNumber(pattern string) bool {
	first, err0 := formatID(pattern, "0", 0)
	second, err1 := formatID(pattern, "0", 1)
	return err0 == nil && err1 == nil && first != second
}

// formatID implements the subset of Java's String.format that CheckIDPattern describes.
func formatID(pattern, stamp string, number uint64) (string, error) {
	var out strings.Builder
	next := 1 // the argument used by the next directive without an index
	for rest := pattern; rest != ""; {
		i := strings.IndexByte(rest, '%')
		if i < 0 {
			out.WriteString(rest)
			break
		}
		out.WriteString(rest[:i])
		d, n, err := parseDirective(rest[i+1:])
		if err != nil {
			return "", fmt.Errorf("id pattern %q: %w", truncate(pattern), err)
		}
		rest = rest[i+1+n:]
		if d.verb == '%' {
			out.WriteByte('%')
			continue
		}
		argument := d.index
		if argument == 0 {
			argument = next
			next++
		}
		switch {
		case argument == 1 && d.verb == 's' && d.width == 0:
			out.WriteString(stamp)
		case argument == 2 && d.verb == 's' && d.width == 0:
			out.WriteString(strconv.FormatUint(number, 10))
		case argument == 2 && d.verb == 'd':
			out.WriteString(d.pad(number))
		default:
			return "", fmt.Errorf("id pattern %q: argument 1 is a string, argument 2 a number, and there are no others",
				truncate(pattern))
		}
		if out.Len() > MaxIDBytes {
			break
		}
	}
	id := out.String()
	if err := checkID("generated id", id); err != nil {
		return "", err
	}
	if strings.ContainsAny(id, " /\\\u0085\u00a0") || id == "." || id == ".." || !utf8.ValidString(id) {
		return "", fmt.Errorf("id pattern %q yields %q, which is not valid in a path", truncate(pattern), id)
	}
	return id, nil
}

// directive is one %[index$][0][width]verb.
type directive struct {
	index, width int
	zero         bool
	verb         byte
}

func (d directive) pad(number uint64) string {
	if !d.zero {
		return strconv.FormatUint(number, 10) // ids cannot contain spaces, so the width is ignored
	}
	return fmt.Sprintf("%0*d", d.width, number)
}

// parseDirective parses the text after a percent sign and returns the directive and its length.
func parseDirective(text string) (directive, int, error) {
	var d directive
	i, digits := 0, 0
	number := 0
	for ; i < len(text); i++ {
		c := text[i]
		switch {
		case c >= '0' && c <= '9':
			if number == 0 && c == '0' && digits == 0 {
				d.zero = true
			}
			digits++
			number = number*10 + int(c-'0')
			if number > maxNumberWidth {
				return d, 0, errors.New("width or index is too large")
			}
		case c == '$' && d.index == 0 && number > 0 && !d.zero:
			d.index = number
			number = 0
			digits = 0
		case c == 's' || c == 'd' || (c == '%' && i == 0):
			d.verb = c
			d.width = number
			return d, i + 1, nil
		default:
			return d, 0, fmt.Errorf("%%%s is not supported", text[:i+1])
		}
	}
	return d, 0, errors.New("incomplete directive")
}

// uniqueID returns id if it is free. A pattern, modulo or name can yield an id that is taken; then the number, which is
// never reused, is appended (G-06, G-07).
func uniqueID(id string, number uint64, taken func(string) bool) (string, error) {
	for n := range maxIDTries {
		candidate := id
		if n > 0 {
			candidate += "-" + strconv.FormatUint(number, 10)
		}
		if n > 1 {
			candidate += "-" + strconv.Itoa(n)
		}
		if err := checkID("id", candidate); err != nil {
			return "", err
		}
		if !taken(candidate) {
			return candidate, nil
		}
	}
	return "", fmt.Errorf("id %q and its variants are taken", id)
}

// maxIDTries bounds the search of uniqueID. Only deliberately chosen names make the second attempt fail.
const maxIDTries = 8

// nameAsID converts an application name to an id by removing whitespace and lowering the case (B-202). It returns ""
// for names that are not valid in a path; the pattern is then used instead. Non-ASCII letters are left unchanged,
// because their case mapping depends on the Unicode version, which may differ between replicas.
func nameAsID(name string) string {
	if len(name) > MaxIDBytes-32 || !utf8.ValidString(name) {
		return ""
	}
	var out strings.Builder
	for _, r := range name {
		switch {
		case r == ' ' || r >= '\t' && r <= '\r':
		case r >= 'A' && r <= 'Z':
			out.WriteRune(r + 'a' - 'A')
		case r == '/' || r == '\\' || r == '%' || r == '?' || r == '#' || isControl(r):
			return ""
		default:
			out.WriteRune(r)
		}
	}
	if id := out.String(); id != "." && id != ".." {
		return id
	}
	return ""
}
