package javaser

import (
	"errors"
	"fmt"
)

// Limits bounds the work of Decode and Encode. A zero field selects its default.
type Limits struct {
	Depth   int // nesting of objects; default 64
	Handles int // objects, strings and descriptors with a handle; default 100,000
	Values  int // total fields, array elements and annotation items; default 1,000,000
	Bytes   int // length of the stream; default 16 MiB
}

// The defaults of Limits, and fixed limits on descriptors.
const (
	DefaultDepth   = 64
	DefaultHandles = 100_000
	DefaultValues  = 1_000_000
	DefaultBytes   = 16 << 20
	MaxNameBytes   = 1 << 10 // class, field and enum constant names and signatures, modified UTF-8
	MaxFields      = 1 << 10 // fields of one class
	MaxSupers      = 32      // superclasses of one class
	MaxClasses     = 1 << 10 // descriptors in one stream
)

func (l Limits) withDefaults() Limits {
	if l.Depth == 0 {
		l.Depth = DefaultDepth
	}
	if l.Handles == 0 {
		l.Handles = DefaultHandles
	}
	if l.Values == 0 {
		l.Values = DefaultValues
	}
	if l.Bytes == 0 {
		l.Bytes = DefaultBytes
	}
	return l
}

// Causes of an *Error, for errors.Is.
var (
	ErrTruncated   = errors.New("truncated stream")
	ErrTrailing    = errors.New("data after the object")
	ErrHeader      = errors.New("not a Java serialization stream of version 5")
	ErrMalformed   = errors.New("malformed")
	ErrUnsupported = errors.New("unsupported element")
	ErrLimit       = errors.New("limit exceeded")
)

// Error reports why a stream cannot be decoded or a graph cannot be encoded. It contains no data from the stream other
// than a class name.
type Error struct {
	Offset int    // in the stream
	Class  string // the class of the innermost object; empty before the first descriptor
	Cause  error  // one of the Err values above
	Detail string // a constant string
}

func (e *Error) Error() string {
	s := fmt.Sprintf("javaser: offset %d", e.Offset)
	if e.Class != "" {
		s += ", in " + e.Class
	}
	s += ": " + e.Cause.Error()
	if e.Detail != "" {
		s += ": " + e.Detail
	}
	return s
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Cause }
