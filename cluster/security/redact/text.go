package redact

import (
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

const (
	// secretWord matches a name that contains one of the words in secretName.
	secretWord = `[\w.\-]*(?:` + secretName + `)[\w.\-]*`
	// quoted matches a value in quotes, which are themselves escaped inside a value of a log line.
	quoted = `\\+"[^"\\]*\\+"|"(?:[^"\\\n]|\\.)*"|'[^'\n]*'`
	// anyValue matches a quoted value, or else the text up to the next space or double quote. Of a flag or a shell
	// substitution it matches only the start, which shows that it is harmless, so that the names within it do not each
	// read the rest.
	anyValue = quoted + `|--|\$\(|(?:[^\s"\\]|\\[^\s"])+`
)

// namedValue is a way to write a name and its value. They are matched apart, because a value can contain further names.
type namedValue struct{ name, separator, value *regexp.Regexp }

// newNamedValue compiles the patterns. That of the name has a group around the name itself, and ignores case.
func newNamedValue(name, separator, value string) namedValue {
	return namedValue{name: regexp.MustCompile(`(?i)` + name), separator: anchored(separator), value: anchored(value)}
}

func anchored(pattern string) *regexp.Regexp { return regexp.MustCompile(`^(?:` + pattern + `)`) }

var (
	namedValues = []namedValue{
		newNamedValue(`(`+secretWord+`)`, `\s*=\s*`, anyValue),
		newNamedValue(`(?:^|[\s"'])(--?`+secretWord+`)`, `\s+`, anyValue),
		newNamedValue(`(`+secretWord+`)`, `\\*["']?\s*:\s*`, quoted),
		// Error messages use colons too, so an unquoted value counts only if the line holds nothing else.
		newNamedValue(`^\s*([\w.\-]*(?:`+secretName+`)):`, `:[ \t]*`, `\S+\s*$`),
	}
	property     = newNamedValue(`([\w\-]+\.[\w.\-]+)`, `=`, anyValue)
	quotedValue  = anchored(quoted)
	openingQuote = anchored(`\\*"|'`)
)

// stems are substrings of the words in secretName. Skipping lines without one avoids nearly all the regexp work.
var stems = []string{"secret", "pass", "pwd", "token", "credential", "key", "signature", ".sas", "_sas", "sas="}

// formats match secrets by their form. The first group and the last are the text around the secret. A pattern is tried
// only on lines that contain one of its stems, in any case.
var formats = []struct {
	stems   []string
	pattern *regexp.Regexp
}{
	// A password in a URL. It may contain a slash unless it looks like a port.
	{[]string{"@"}, regexp.MustCompile(
		`(://)[^/\s:@"'\\\[]*:(?:[^\s"\\/]*|\d*[^\d\s"\\/,][^\s"\\]*?)(@)`)},
	// A token in place of the user. Other schemes have an endpoint or a container there.
	{[]string{"@"}, regexp.MustCompile(`(https?://)[^/\s"'\\]+(@)`)},
	{[]string{"jdbc:oracle"}, regexp.MustCompile(`(jdbc:oracle:\w+:[^/\s@]+/)[^\s@]+(@)`)},
	// Signed URLs, and Azure's shared access signatures.
	{[]string{"sig=", "key=", "x-amz-", "x-goog-"}, regexp.MustCompile(
		`(?i)([?&](?:sig|key|x-amz-[a-z\-]+|x-goog-[a-z\-]+)=)[^&\s"'<>\\]+()`)},
	{[]string{"authorization"}, regexp.MustCompile(`(?i)(authorization\W{1,6}(?:bearer|basic)\s+)[\w.~+/\-]+=*()`)},
	{[]string{"bearer"}, regexp.MustCompile(`(?i)(\bbearer\s+)[\w.~+/\-]{16,}=*()`)},
	// AWS access keys, JSON web tokens and GitHub tokens.
	{[]string{"akia", "asia", "eyj", "ghp_", "gho_", "ghu_", "ghs_", "ghr_"}, regexp.MustCompile(
		`()\b(?:(?:AKIA|ASIA)[0-9A-Z]{16}\b|eyJ[\w\-]{8,}\.[\w\-]+\.[\w\-]*|gh[pousr]_[A-Za-z0-9]{20,})()`)},
}

var privateKey = regexp.MustCompile(
	`-----BEGIN [A-Z ]*PRIVATE KEY-----[\s\S]*?(?:-----END [A-Z ]*PRIVATE KEY-----|\z)`)

// Text hides the secrets in free text. A JSON object or array stays valid, and so do lines of them.
func (r *Redactor) Text(s string) string {
	r = r.orDefault()
	if isJSON(s) {
		return r.json(s)
	}
	s = r.hideLiterals.Replace(s)
	if strings.Contains(s, "PRIVATE KEY-----") {
		s = privateKey.ReplaceAllLiteralString(s, Mark)
	}
	var b strings.Builder
	b.Grow(len(s))
	for line := range strings.Lines(s) {
		b.WriteString(r.line(line))
	}
	return b.String()
}

func (r *Redactor) line(s string) string {
	if isJSON(s) {
		return r.json(s)
	}
	if r.opts.Strings != nil {
		s = r.opts.Strings.ReplaceAllLiteralString(s, Mark)
	}
	lower := strings.ToLower(s)
	inLine := func(stem string) bool { return strings.Contains(lower, stem) }
	for _, f := range formats {
		if slices.ContainsFunc(f.stems, inLine) {
			s = f.pattern.ReplaceAllString(s, "${1}"+Mark+"${2}")
		}
	}
	if hasStem(lower) {
		for _, n := range namedValues {
			s = n.hide(s, func(name string) bool { return !IsMetadata(name) })
		}
	}
	if r.opts.Names.String() != DefaultNames { // secretName covers the default
		s = property.hide(s, r.opts.Names.MatchString)
	}
	return s
}

// hide replaces the value of each name for which secret is true. Values that overlap get one Mark.
func (n namedValue) hide(s string, secret func(name string) bool) string {
	var b strings.Builder
	done := 0
	for _, m := range n.name.FindAllStringSubmatchIndex(s, -1) {
		separator := n.separator.FindString(s[m[3]:])
		if separator == "" || !secret(s[m[2]:m[3]]) {
			continue
		}
		start := m[3] + len(separator)
		pattern := n.value
		if start < done { // Reading hidden text again takes quadratic time, unless it stops at the next quote.
			pattern = quotedValue
		}
		value := strings.TrimRight(pattern.FindString(s[start:]), " \t\r\n")
		quote := openingQuote.FindString(value)
		if harmless(strings.TrimSuffix(value[len(quote):], quote)) {
			continue
		}
		if start >= done {
			b.WriteString(s[done:start] + quote + Mark + quote)
		}
		done = max(done, start+len(value))
	}
	return b.String() + s[done:]
}

// harmless reports whether a value in free text is empty, a switch, a count, a shell substitution or the next flag. A
// number of more than three digits may be a PIN.
func harmless(value string) bool {
	return slices.Contains([]string{"true", "false", "null"}, value) ||
		len(value) <= 3 && strings.Trim(value, "0123456789") == "" ||
		strings.HasPrefix(value, "$(") || strings.HasPrefix(value, "--")
}

func isJSON(s string) bool {
	s = strings.TrimSpace(s)
	return s != "" && (s[0] == '{' || s[0] == '[') && json.Valid([]byte(s))
}

// json redacts each string of a valid JSON text and keeps its layout.
func (r *Redactor) json(s string) string {
	var b strings.Builder
	previous := ""
	for {
		between, rest, found := strings.Cut(s, `"`)
		b.WriteString(between)
		if !found {
			return b.String()
		}
		end := 0
		for ; rest[end] != '"'; end++ {
			if rest[end] == '\\' {
				end++
			}
		}
		token, text := s[len(between):len(between)+end+2], rest[:end]
		if strings.Contains(text, `\`) {
			_ = json.Unmarshal([]byte(token), &text) // The whole text is valid.
		}
		shown := Mark
		ofSecretKey := strings.TrimSpace(between) == ":" && hasStem(previous) && Secret(previous)
		if text == "" || !ofSecretKey {
			shown = r.Text(text)
		}
		if shown != text {
			encoded, _ := json.Marshal(shown) // Encoding a string cannot fail.
			token = string(encoded)
		}
		b.WriteString(token)
		previous = text
		s = rest[end+1:]
	}
}

func hasStem(s string) bool {
	s = strings.ToLower(s)
	return slices.ContainsFunc(stems, func(stem string) bool { return strings.Contains(s, stem) })
}

// URL hides all parts of a jar's URL that can hold credentials: the user information, and the query or fragment, which
// may hold a signature. If the host cannot be parsed, only the scheme is kept.
func URL(raw string) string {
	suffix := ""
	if i := strings.IndexAny(raw, "?#"); i >= 0 {
		raw, suffix = raw[:i], raw[i:i+1]+"..."
	}
	scheme, rest, ok := strings.Cut(raw, "//")
	if !ok {
		return raw + suffix
	}
	authority, _, _ := strings.Cut(rest, "/")
	i := strings.LastIndexByte(authority, '@')
	if _, err := url.Parse("//" + authority[i+1:]); err != nil {
		return scheme + "//..." // The password may contain a slash.
	}
	if i >= 0 {
		rest = "..." + rest[i:]
	}
	return scheme + "//" + rest + suffix
}
