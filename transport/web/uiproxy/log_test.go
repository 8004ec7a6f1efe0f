package uiproxy

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

var logResponses = map[string]adminapi.Log{
	"==== Bytes 0-0 of 0 of /w/a/0/stdout ====\n":       {},
	"==== Bytes 0-3 of 3 of /w/a b/0/stdout ====\na\nb": {End: 3, Size: 3, Text: "a\nb"},
	// Spark has replaced the first half of a character, which the next part must include.
	"==== Bytes 5-9 of 29 of /w ====\na\nb\uFFFD":  {Start: 5, End: 7, Size: 29, Text: "a\n"},
	"==== Bytes 5-9 of 29 of /w ====\n\xa9\nb\xc3": {Start: 5, End: 7, Size: 29, Text: "\xa9\n"},
	// The offset of the line is unknown after a replacement.
	"==== Bytes 5-10 of 29 of /w ====\n\uFFFD\nabc": {Start: 5, End: 10, Size: 29, Text: "\uFFFD\nabc"},
	"==== Bytes 5-8 of 29 of /w ====\nabc":          {Start: 5, End: 8, Size: 29, Text: "abc"},
	"==== Bytes 0-28 of 28 of /w ====\nError: invalid log directory": {
		End: 28, Size: 28, Text: "Error: invalid log directory"},
}

func TestParseLog(t *testing.T) {
	for body, want := range logResponses {
		var got adminapi.Log
		require.NoError(t, parseLog(body, &got), "%q", body)
		assert.Equal(t, want, got, "%q", body)
	}
	for _, body := range []string{"", "==== Bytes 5-4 of 9 of /w ====\n", "==== Bytes -1-4 of 9 of /w ====\n",
		"==== Bytes 0-10 of 9 of /w ====\n", "==== Bytes 0-1 of 99999999999999999999 of /w ====\n"} {
		assert.Error(t, parseLog(body, &adminapi.Log{}), "%q is accepted", body)
	}
}

func FuzzParseLog(f *testing.F) {
	for body := range logResponses {
		f.Add(body)
	}
	f.Add("==== Bytes 9223372036854775805-9223372036854775806 of 9223372036854775807 of /w ====\nabc\nd")
	f.Fuzz(func(t *testing.T, body string) {
		var log adminapi.Log
		if parseLog(body, &log) == nil {
			assert.IsNonDecreasing(t, []int64{0, log.Start, log.End, log.Size})
			assert.Contains(t, body, log.Text)
		}
	})
}
