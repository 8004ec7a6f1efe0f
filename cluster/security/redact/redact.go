package redact

import (
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Mark replaces a secret. The text is Spark's.
const Mark = "*********(redacted)"

// DefaultNames is the default of spark.redaction.regex.
const DefaultNames = "(?i)secret|password|token|access[.]?key"

// SparkNames is a wider spark.redaction.regex for Spark's own processes, which lack a Redactor's built-in rules. Spark
// matches it against names and values. It avoids backslashes, because a properties file would need them escaped.
const SparkNames = DefaultNames + `|passwd|passphrase|credentials?$|[._;-](pass|pwd|sas)([.=]|$)|bearer|` +
	`(api|access|account|private|shared|storage|sas|encryption)[._-]?key|` +
	`://[^/]*:[^/]*@|https?://[^/]*@|jdbc:oracle:.*/.*@|[?&-]sig(nature)?=`

// secretName matches the words that mark a name as that of a secret, regardless of spark.redaction.regex.
const secretName = `secret|passw(?:or)?d|passphrase|[._-]pass\b|(?:\b|_)(?:pwd|sas)\b|token|credential|signature|` +
	`(?:api|access|account|private|shared|storage|sas|encryption)[._-]?key`

var (
	named = regexp.MustCompile(`(?i)` + secretName)
	// argument matches name=value, with or without dashes before it.
	argument = regexp.MustCompile(`(?s)^([\w.\-]+)=(.+)$`)
	// definition matches a Java system property, like Spark's Utils.redactCommandLineArgs but across line breaks too.
	definition = regexp.MustCompile(`(?s)^-D(.+?)=(.*)$`)
)

// Default is the Redactor of a program without Spark's settings.
var Default = New(Options{})

// Options configures a Redactor. All fields are optional.
type Options struct {
	// Names is spark.redaction.regex; nil means DefaultNames.
	Names *regexp.Regexp
	// Strings is spark.redaction.string.regex.
	Strings *regexp.Regexp
	// Credentials holds the values of the cluster's own secrets by property name.
	Credentials map[string]string
	// Authenticate is spark.authenticate.
	Authenticate bool
	// Literals are further values to hide.
	Literals []string
}

// Redactor finds secrets. A nil *Redactor acts as Default.
type Redactor struct {
	opts Options
	// hideLiterals replaces the configured values with Mark.
	hideLiterals *strings.Replacer
	references
}

// New returns a Redactor.
func New(opts Options) *Redactor {
	if opts.Names == nil {
		opts.Names = regexp.MustCompile(DefaultNames)
	}
	literals := slices.AppendSeq(slices.Clone(opts.Literals), maps.Values(opts.Credentials))
	// Longest first, because one literal may contain another.
	slices.SortFunc(literals, func(a, b string) int { return len(b) - len(a) })
	var pairs []string
	for _, l := range literals {
		if quoted := strconv.Quote(l); distinctive(l) { // The log quotes its values.
			pairs = append(pairs, quoted[1:len(quoted)-1], Mark, l, Mark)
		}
	}
	return &Redactor{opts, strings.NewReplacer(pairs...), newReferences(opts.Credentials)}
}

// Values returns the configured secrets that can be searched for in the output of jobs.
func (r *Redactor) Values() []string {
	r = r.orDefault()
	values := slices.AppendSeq(slices.Clone(r.opts.Literals), maps.Values(r.opts.Credentials))
	values = slices.DeleteFunc(values, func(v string) bool { return !distinctive(v) })
	// Every job has the shared secret in its environment, so even a word is better hidden wherever it occurs.
	if shared := r.opts.Credentials["spark.authenticate.secret"]; len(shared) >= minSearched {
		values = append(values, shared)
	}
	return values
}

func (r *Redactor) orDefault() *Redactor {
	if r == nil {
		return Default
	}
	return r
}

// minSearched is the length of the shortest secret that is searched for.
const minSearched = 6

// distinctive reports whether a secret can be searched for in any text. A short string or a word such as "password"
// also occurs by chance, and hiding it there would reveal it.
func distinctive(secret string) bool {
	return len(secret) >= 13 || len(secret) >= minSearched && strings.Trim(secret, "abcdefghijklmnopqrstuvwxyz") != ""
}

// Secret reports whether a name is that of a secret by the built-in list.
func Secret(name string) bool { return named.MatchString(name) && !IsMetadata(name) }

// IsMetadata reports whether a name denotes something about a secret, such as its path or a count.
func IsMetadata(name string) bool {
	name = strings.ToLower(name)
	for _, end := range []string{"file", "path", "dir", "_total", "enabled", "signatures", "provider"} {
		if strings.HasSuffix(name, end) {
			return true
		}
	}
	return false
}

func (r *Redactor) hidesName(name string) bool { return Secret(name) || r.opts.Names.MatchString(name) }

// Value returns the value of a property or variable for display. As in Spark (Utils.redact), all of it is hidden if
// spark.redaction.regex matches the name or the value.
func (r *Redactor) Value(name, value string) string {
	r = r.orDefault()
	if value != "" && (r.hidesName(name) || r.opts.Names.MatchString(value)) {
		return Mark
	}
	return r.Text(value)
}

// Args returns a command line for display.
func (r *Redactor) Args(args []string) []string {
	r = r.orDefault()
	out := make([]string, len(args))
	afterFlag := false
	for i, arg := range args {
		if m := definition.FindStringSubmatch(arg); m != nil {
			out[i] = "-D" + r.Text(m[1]) + "=" + r.Value(m[1], m[2])
		} else if afterFlag && !strings.HasPrefix(arg, "--") {
			out[i] = Mark
		} else if m := argument.FindStringSubmatch(arg); m != nil && r.hidesName(m[1]) {
			out[i] = m[1] + "=" + Mark
		} else {
			out[i] = r.Text(arg)
		}
		bareFlag := strings.HasPrefix(arg, "-") && !strings.HasPrefix(arg, "-D") && !strings.ContainsAny(arg, "= :")
		afterFlag = bareFlag && r.hidesName(arg)
	}
	return out
}

// Writer returns a writer that redacts the text of each write, which must consist of whole lines.
func (r *Redactor) Writer(w io.Writer) io.Writer { return writer{r, w} }

type writer struct {
	r *Redactor
	w io.Writer
}

func (w writer) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.w, w.r.Text(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}
