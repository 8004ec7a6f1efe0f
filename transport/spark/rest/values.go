package rest

import (
	"errors"
	"math"
	"strconv"
	"strings"

	"raftmaster/transport/spark/units"
)

var errValue = errors.New("value of the wrong type")

// parseBool accepts true and false in any case, as Scala does.
func parseBool(v string) (bool, error) {
	switch strings.ToLower(v) {
	case "true":
		return true, nil
	case "false":
		return false, nil
	}
	return false, errValue
}

// parseCores accepts only integers. Spark accepts a fraction here but fails on it later.
func parseCores(v string) (int32, error) {
	n, err := strconv.ParseInt(v, 10, 32)
	if err != nil || n < 0 {
		return 0, errValue
	}
	return int32(n), nil
}

// ParseMemoryMB parses a Spark memory string into MiB, rounded down. A number without a unit counts bytes
// (util/Utils.scala, memoryStringToMb).
func ParseMemoryMB(v string) (int32, error) {
	n, ok := units.Bytes(v)
	if !ok || n>>20 > math.MaxInt32 {
		return 0, errValue
	}
	return int32(n >> 20), nil
}

// SplitCommand splits Java options into words as Spark does (util/Utils.scala, splitCommandString). Single and double
// quotes group words, and a backslash escapes only inside double quotes.
func SplitCommand(s string) []string {
	var words []string
	var word strings.Builder
	inWord, quote := false, rune(0)
	runes := []rune(s)
	for i := 0; i < len(runes); i++ {
		c := runes[i]
		switch {
		case quote == '"' && c == '\\':
			if i+1 < len(runes) {
				i++
				word.WriteRune(runes[i])
			}
		case quote != 0 && c == quote:
			quote = 0
		case quote != 0:
			word.WriteRune(c)
		case c == '"' || c == '\'':
			quote = c
			inWord = true
		case strings.ContainsRune(" \t\r\n", c):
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
	if inWord {
		words = append(words, word.String())
	}
	return words
}

// SplitPath splits a class or library path at colons and drops empty elements.
func SplitPath(s string) []string {
	return strings.FieldsFunc(s, func(r rune) bool { return r == ':' })
}
