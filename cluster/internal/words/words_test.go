package words

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSplit(t *testing.T) {
	for in, want := range map[string]string{
		`-Da=1  -Db=2`: "-Da=1|-Db=2", `"-Dk=a b" -Dc='x y'z`: "-Dk=a b|-Dc=x yz",
		`-Da=\"q\"`: `-Da="q"`, ``: "", ` ""`: "",
		`'a\b'`: `a\b`, "-Da=1\n\t-Db=2": "-Da=1|-Db=2", "a\vb\u2003c\u00a0d": "a|b|c\u00a0d",
	} {
		got, err := Split(in)
		require.NoError(t, err, "Split(%q)", in)
		assert.Equal(t, want, strings.Join(got, "|"), "Split(%q)", in)
	}
	for _, in := range []string{`"-Da`, `'x`, `x\`} {
		_, err := Split(in)
		assert.ErrorIs(t, err, ErrOpen, "Split(%q)", in)
	}
}

// quote is the inverse of Split for one word.
func quote(word string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(word) + `"`
}

// FuzzSplit checks that the output is bounded by the input and that quoted words survive a round trip.
func FuzzSplit(f *testing.F) {
	for _, seed := range []string{"", `-Da=1 -Db="x y"`, `'a\b'`, `a\ b`, `"open`, `\`, "\u00a0\u2003x",
		`-XX:OnOutOfMemoryError='kill -9 %p'`, "-Dü=\xff"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, line string) {
		words, err := Split(line)
		total := 0
		for _, w := range words {
			total += len(w)
		}
		if err == nil && total > 3*len(line) { // an invalid UTF-8 byte becomes three bytes
			t.Errorf("%q became %q", line, words)
		}
		if strings.ToValidUTF8(line, "") != line {
			return
		}
		again, err := Split(quote(line) + " " + quote(line))
		require.NoError(t, err, "line %q", line)
		assert.Equal(t, []string{line, line}, again)
	})
}
