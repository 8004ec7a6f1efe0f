package sparkmsg

import (
	"math/bits"
	"strings"
)

// WireVersion identifies a group of Spark releases whose deploy messages have identical class descriptors.
type WireVersion uint8

// The wire versions. Their values are stored and must not change, so they are not in release order.
const (
	WireUnknown WireVersion = iota
	WireA                   // 3.1 to 3.3 for Scala 2.12
	WireB                   // 3.4 and 3.5 for Scala 2.12
	WireC                   // 4.0
	WireD                   // 4.1 and 4.2
	WireE                   // 4.3
	WireF                   // 3.3 for Scala 2.13
	WireG                   // 3.4 and 3.5 for Scala 2.13
	wireEnd
)

// String returns the wire version's letter, or "unknown".
func (v WireVersion) String() string {
	if v == WireUnknown || v >= wireEnd {
		return "unknown"
	}
	return string(rune('A' + v - WireA))
}

// GoString is like String, so that a failed test does not print a number.
func (v WireVersion) GoString() string { return v.String() }

// Scala213 reports whether the releases are built with Scala 2.13.
func (v WireVersion) Scala213() bool { return v >= WireC }

// Spark3 reports whether the releases belong to Spark 3.
func (v WireVersion) Spark3() bool {
	return v == WireA || v == WireB || v == WireF || v == WireG
}

// NamesProfiles reports whether deploy messages carry resource profiles, as they do since Spark 3.4.
func (v WireVersion) NamesProfiles() bool { return v != WireA && v != WireF }

// WireVersionSet is a set of wire versions, with WireA at bit 0. The representation is stable and may be stored.
type WireVersionSet uint32

// AllWireVersions contains every wire version.
const AllWireVersions WireVersionSet = 1<<(wireEnd-WireA) - 1

// SetOf returns the set of the given wire versions, ignoring WireUnknown.
func SetOf(versions ...WireVersion) WireVersionSet {
	var s WireVersionSet
	for _, v := range versions {
		if v > WireUnknown && v < wireEnd {
			s |= 1 << (v - WireA)
		}
	}
	return s
}

// ParseWireVersions parses the output of WireVersionSet.String, ignoring unknown letters.
func ParseWireVersions(letters string) WireVersionSet {
	var s WireVersionSet
	for v := WireA; v < wireEnd; v++ {
		if strings.Contains(letters, v.String()) {
			s |= SetOf(v)
		}
	}
	return s
}

// Has reports whether v is in the set.
func (s WireVersionSet) Has(v WireVersion) bool { return SetOf(v)&s != 0 }

// Intersect returns the wire versions that are in both sets.
func (s WireVersionSet) Intersect(o WireVersionSet) WireVersionSet { return s & o & AllWireVersions }

// Narrow returns a peer's possible wire versions after a message that matches next. If the sets are disjoint, another
// program has taken over the address and next replaces s. An empty next changes nothing.
func (s WireVersionSet) Narrow(next WireVersionSet) WireVersionSet {
	if next.IsEmpty() {
		return s
	}
	if both := s.Intersect(next); !both.IsEmpty() {
		return both
	}
	return next
}

// IsEmpty reports whether the set is empty.
func (s WireVersionSet) IsEmpty() bool { return s&AllWireVersions == 0 }

// Lowest returns the member with the lowest letter, or WireUnknown if the set is empty.
func (s WireVersionSet) Lowest() WireVersion {
	if s.IsEmpty() {
		return WireUnknown
	}
	return WireA + WireVersion(bits.TrailingZeros32(uint32(s)))
}

// Highest returns the member with the highest letter, or WireUnknown if the set is empty.
func (s WireVersionSet) Highest() WireVersion {
	return WireVersion(bits.Len32(uint32(s & AllWireVersions)))
}

// Members returns the members in alphabetical order.
func (s WireVersionSet) Members() []WireVersion {
	var out []WireVersion
	for v := WireA; v < wireEnd; v++ {
		if s.Has(v) {
			out = append(out, v)
		}
	}
	return out
}

// String returns the members' letters, such as "DE", or "none". Users are shown Releases instead.
func (s WireVersionSet) String() string {
	if s.IsEmpty() {
		return "none"
	}
	var b strings.Builder
	for _, v := range s.Members() {
		b.WriteString(v.String())
	}
	return b.String()
}

// GoString is like String, so that a failed test does not print a number.
func (s WireVersionSet) GoString() string { return s.String() }
