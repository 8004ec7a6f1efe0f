package config

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	// resourceParts splits a URL or a path into scheme with authority, path, and query with fragment.
	resourceParts = regexp.MustCompile(`(?s)^((?:[^:/?#]+:)?(?://[^/?#]*)?)([^?#]*)(.*)$`)
	// pathSyntax decodes the characters that can form a ".." segment. Some servers accept a backslash as a separator.
	pathSyntax = strings.NewReplacer("%2e", ".", "%2E", ".", "%2f", "/", "%2F", "/", "%5c", "/", "%5C", "/", `\`, "/")
)

// AllowsResource reports whether a driver may be submitted with the given jar. If there are patterns, the URL must
// match one both as it is and with its ".." segments resolved.
func (r REST) AllowsResource(url string) bool {
	if len(r.AllowedAppResources) == 0 {
		return true
	}
	parts := resourceParts.FindStringSubmatch(url)
	resolved := url
	if p := pathSyntax.Replace(parts[2]); strings.Contains(p, "..") {
		resolved = parts[1] + path.Clean(p) + parts[3]
	}
	// Whether "?" and "#" end a local path depends on the program that opens it.
	ambiguous := strings.Contains(pathSyntax.Replace(parts[3]), "/../")
	return !ambiguous && r.matches(url) && r.matches(resolved)
}

func (r REST) matches(url string) bool {
	return slices.ContainsFunc(r.AllowedAppResources, func(p *regexp.Regexp) bool {
		longest := *p
		longest.Longest() // otherwise a|ab would not match all of "ab"
		m := longest.FindStringIndex(url)
		return m != nil && m[0] == 0 && m[1] == len(url)
	})
}
