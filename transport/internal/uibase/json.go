package uibase

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// Spark formats JSON with Jackson's default pretty printer: two-space indentation, " : " between name and value, arrays
// on one line with inner spaces, and fields in insertion order. encoding/json cannot produce this format.

// Field is a member of an Object. Its value is a string, int, int64, Object, Array or List.
type Field = struct {
	Name  string
	Value any
}

// Object is a JSON object with ordered fields.
type Object []Field

// Array is a JSON array.
type Array []any

// List is a JSON array whose elements are created on demand, so that a long one is never in memory as a whole.
type List struct {
	N  int
	At func(i int) any
}

// ListOf returns the List of element(v) for each v in list.
func ListOf[T any](list []T, element func(T) any) List {
	return List{N: len(list), At: func(i int) any { return element(list[i]) }}
}

// WriteJSON writes o in Jackson's format.
func WriteJSON(out io.Writer, o Object) error {
	w := bufio.NewWriter(out) // keeps the first error for Flush
	writeValue(w, o, "\n")
	return w.Flush()
}

// writeValue writes v. newline is a line break followed by the indentation of the enclosing object.
func writeValue(w *bufio.Writer, v any, newline string) {
	switch v := v.(type) {
	case string:
		fmt.Fprint(w, quote(v))
	case int, int64:
		fmt.Fprint(w, v)
	case Array:
		writeValue(w, List{len(v), func(i int) any { return v[i] }}, newline)
	case List:
		separator := " "
		fmt.Fprint(w, "[")
		for i := range v.N {
			fmt.Fprint(w, separator)
			writeValue(w, v.At(i), newline)
			separator = ", "
		}
		fmt.Fprint(w, " ]")
	case Object:
		// Jackson prints a nested empty object on one line.
		if len(v) == 0 && newline != "\n" {
			fmt.Fprint(w, "{ }")
			return
		}
		separator := ""
		inner := newline + "  "
		fmt.Fprint(w, "{")
		for _, f := range v {
			fmt.Fprint(w, separator, inner, quote(f.Name), " : ")
			writeValue(w, f.Value, inner)
			separator = ","
		}
		fmt.Fprint(w, newline, "}")
	default:
		panic(fmt.Sprintf("uibase: unsupported JSON value of type %T", v))
	}
}

// quote returns s as a JSON string. Like Jackson, it escapes only what JSON requires. Invalid UTF-8 becomes U+FFFD.
func quote(s string) string {
	out := append(make([]byte, 0, len(s)+2), '"')
	for _, r := range s {
		if i := strings.IndexRune("\"\\\b\t\n\f\r", r); i >= 0 {
			out = append(out, '\\', `"\btnfr`[i])
		} else if r < ' ' {
			out = fmt.Appendf(out, `\u%04X`, r)
		} else {
			out = utf8.AppendRune(out, r)
		}
	}
	return string(append(out, '"'))
}
