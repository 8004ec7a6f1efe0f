// Package words splits a line of JVM options as Spark's launcher does (CommandBuilderUtils.parseOptionString). It is
// used for variables such as SPARK_MASTER_OPTS and for the java-opts file. A driver's own options follow a different
// rule; see package transport/spark/rest.
package words

import (
	"errors"
	"strings"
	"unicode"
)

// ErrOpen is returned for a line that ends inside quotes or with a backslash.
var ErrOpen = errors.New("unterminated quote or trailing backslash")

// Split splits a line at whitespace. Single and double quotes group characters, also within a word. A backslash escapes
// the next character, except inside single quotes. The only error is ErrOpen.
func Split(line string) ([]string, error) {
	var words []string
	var word strings.Builder
	var quote rune // the open quotation mark, or 0
	var inWord, escaped bool
	for _, c := range line {
		switch {
		case escaped:
			word.WriteRune(c)
			escaped = false
		case c == '\\' && quote != '\'':
			escaped, inWord = true, true
		case quote != 0 && c == quote:
			quote = 0
		case quote != 0:
			word.WriteRune(c)
		case c == '\'' || c == '"':
			quote, inWord = c, true
		case whitespace(c):
			if inWord {
				words = append(words, word.String())
				word.Reset()
				inWord = false
			}
		default:
			word.WriteRune(c)
			inWord = true
		}
	}
	if quote != 0 || escaped {
		return nil, ErrOpen
	}
	if inWord {
		words = append(words, word.String())
	}
	return words, nil
}

// whitespace matches java.lang.Character.isWhitespace: Unicode separators except no-break spaces, and some controls.
func whitespace(c rune) bool {
	switch c {
	case 0x00A0, 0x2007, 0x202F:
		return false
	case '\t', '\n', '\v', '\f', '\r', 0x1C, 0x1D, 0x1E, 0x1F:
		return true
	}
	return unicode.In(c, unicode.Z)
}
