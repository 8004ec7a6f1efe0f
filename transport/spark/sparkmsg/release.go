package sparkmsg

import (
	"fmt"
	"slices"
	"strings"
)

// scalaSuffix follows the naming of Apache's archives. Spark 3 is published for two Scala versions: "3.5.9" uses 2.12
// and "3.5.9-scala2.13" uses 2.13. Spark 4 uses only 2.13.
const scalaSuffix = "-scala"

// ReleaseProperty is the driver property with which an RPC client specifies the Spark release that a cluster-mode
// driver needs. RequestSubmitDriver itself reveals only the Scala version.
const ReleaseProperty = "spark.raftmaster.driver.release"

// releaseLine is a minor Spark release with its wire version for each Scala version.
type releaseLine struct {
	name               string
	scala212, scala213 WireVersion
}

// releaseLines lists the supported release lines, oldest first. Equal descriptors do not prove an equal protocol: a
// Spark 3.0 worker registers like one of wire version A, but lacks some of its messages.
var releaseLines = []releaseLine{
	{"3.1", WireA, WireUnknown}, // sends ExecutorStateChanged one-way; see also oldWrappedArray
	{"3.2", WireA, WireUnknown}, // the Scala 2.13 build differs from F in ArraySeq
	{"3.3", WireA, WireF},
	{"3.4", WireB, WireG}, {"3.5", WireB, WireG},
	{"4.0", WireUnknown, WireC},
	{"4.1", WireUnknown, WireD}, {"4.2", WireUnknown, WireD},
	{"4.3", WireUnknown, WireE},
}

// Lines returns the supported Spark release lines, such as "3.5", oldest first.
func Lines() []string {
	names := make([]string, len(releaseLines))
	for i, l := range releaseLines {
		names[i] = l.name
	}
	return names
}

// MinorRelease returns the major and minor number of a release such as "4.3.1-SNAPSHOT", or zeros if it has none.
func MinorRelease(release string) (major, minor int) {
	if _, err := fmt.Sscanf(release, "%d.%d", &major, &minor); err != nil {
		return 0, 0
	}
	return major, minor
}

// compareMinor compares two releases by their major and minor numbers.
func compareMinor(a, b string) int {
	majorA, minorA := MinorRelease(a)
	majorB, minorB := MinorRelease(b)
	return slices.Compare([]int{majorA, minorA}, []int{majorB, minorB})
}

// IsNewerRelease reports whether a release is newer than all supported ones. The functions of this package treat it as
// the newest supported release, which works as long as Spark has not changed its messages.
func IsNewerRelease(release string) bool {
	return compareMinor(release, releaseLines[len(releaseLines)-1].name) > 0
}

// lineOf returns the line of a release, or the zero value if it is neither supported nor newer.
func lineOf(release string) releaseLine {
	if IsNewerRelease(release) {
		return releaseLines[len(releaseLines)-1]
	}
	for _, l := range releaseLines {
		if compareMinor(release, l.name) == 0 {
			return l
		}
	}
	return releaseLine{}
}

// CheckRelease returns an error for a release that must be refused. It accepts text without a release number, such as
// the "<unknown>" of a custom build.
func CheckRelease(release string) error {
	if major, _ := MinorRelease(release); major > 0 && WireVersionsForNumber(release).IsEmpty() {
		return fmt.Errorf("unsupported Spark release %.40q: use %s", release, SupportedReleases())
	}
	return nil
}

// SupportedReleases describes the supported releases, such as "Spark 3.1 to 4.3".
func SupportedReleases() string { return AllWireVersions.Releases() }

// Releases is like WireVersionSet.Releases, but never empty.
func (v WireVersion) Releases() string {
	if text := SetOf(v).Releases(); text != "" {
		return text
	}
	return "an unknown release"
}

// Releases describes the releases with these wire versions to users, such as "Spark 4.1 to 4.3" or
// "Spark 3.3 for Scala 2.13". It returns "" for the empty set.
func (s WireVersionSet) Releases() string {
	var ranges []string
	var first string // of the last range; empty after a gap
	scala212, otherScala := false, false
	for _, l := range releaseLines {
		scala212 = scala212 || s.Has(l.scala212)
		otherScala = otherScala || s.Has(l.scala213) && l.scala212 != WireUnknown
		switch {
		case !s.Has(l.scala212) && !s.Has(l.scala213):
			first = ""
		case first == "":
			first = l.name
			ranges = append(ranges, l.name)
		default:
			ranges[len(ranges)-1] = first + " to " + l.name
		}
	}
	if len(ranges) == 0 {
		return ""
	}
	text := "Spark " + strings.Join(ranges, " or ")
	if otherScala && !scala212 {
		text += " for Scala 2.13"
	}
	return text
}

// WireVersionForRelease returns the wire version of a Spark release such as "3.5.9", "3.5.9-scala2.13" or
// "4.1.0-preview1". It returns false if the release is not supported.
func WireVersionForRelease(release string) (v WireVersion, ok bool) {
	if number, scala, named := strings.Cut(release, scalaSuffix); named {
		return WireVersionForBuild(number, scala)
	}
	if v, ok := WireVersionForBuild(release, "2.12"); ok {
		return v, true
	}
	return WireVersionForBuild(release, "2.13")
}

// WireVersionForBuild returns the wire version of a release number such as "3.5.9" built for Scala "2.12" or "2.13". It
// returns false if that build is not supported.
func WireVersionForBuild(number, scala string) (v WireVersion, ok bool) {
	switch l := lineOf(number); scala {
	case "2.12":
		v = l.scala212
	case "2.13":
		v = l.scala213
	}
	return v, v != WireUnknown
}

// WireVersionsForNumber returns the possible wire versions of a release whose Scala version may be unknown, as when the
// number comes from Spark's web UI. The set is empty if the release is not supported.
func WireVersionsForNumber(number string) WireVersionSet {
	if strings.Contains(number, scalaSuffix) {
		v, _ := WireVersionForRelease(number)
		return SetOf(v)
	}
	l := lineOf(number)
	return SetOf(l.scala212, l.scala213)
}

// ReleaseName adds the Scala version to a release number if the peer's messages show that it is not the default. For
// example, "3.5.9" with wire version G becomes "3.5.9-scala2.13".
func ReleaseName(number string, shown WireVersionSet) string {
	l := lineOf(number)
	defaultIs212 := l.scala212 != WireUnknown
	shows213 := shown.Has(l.scala213) && !shown.Has(l.scala212)
	if !defaultIs212 || !shows213 || strings.Contains(number, scalaSuffix) {
		return number
	}
	return number + scalaSuffix + "2.13"
}
