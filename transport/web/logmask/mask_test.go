package logmask

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWholeLog(t *testing.T) {
	m := New("", "89abcdef", `pa"ss-word`, "xyxyxy", "é-some-secret").WithFragments("0123456789")
	for text, want := range map[string]string{
		"a 0123456789 b":           "a ********** b",
		"a 0123456789abcdef b":     "a **************** b",
		"a ?-some-secret b":        "a ?************ b",
		"a xyxyxyxy b":             "a ******** b",
		`a pa"ss-word pa\"ss-word`: "a ********** ***********",
		"a 012345678 123456789 b":  "a 012345678 123456789 b",
		"456789 rolled, now 01234": "****** rolled, now *****",
		"cdef is a guess, 89abc":   "cdef is a guess, 89abc",
		"789 by chance 012":        "789 by chance 012",
	} {
		assert.Equal(t, want, m.Part("", text, ""), "%q", text)
	}
}

func TestReaderReturnsTheErrorLast(t *testing.T) {
	source := io.MultiReader(strings.NewReader("a 01234"), iotest.ErrReader(io.ErrUnexpectedEOF))
	got, err := io.ReadAll(New().WithFragments("0123456789").Reader("", source, ""))
	assert.Equal(t, "a *****", string(got))
	assert.ErrorIs(t, err, io.ErrUnexpectedEOF)
}

// Any part, however it is read, equals that part of the whole masked log.
func FuzzPartsEqualTheWhole(f *testing.F) {
	const text = "6789 some 0123456789 text 01234 56789 0123456789012345"
	for start := range uint(len(text)) {
		for _, length := range []uint{0, 1, 7, 30} {
			f.Add("0123456789", "text 0", text, start, length)
		}
	}
	f.Add("0123456789", "", strings.Repeat("x", chunkSize-5)+text, uint(0), uint(2*chunkSize))
	f.Fuzz(func(t *testing.T, first, second, text string, offset, length uint) {
		m := New(second).WithFragments(first)
		start := int(min(offset, uint(len(text))))
		end := start + int(min(length, uint(len(text)-start)))
		before := text[max(0, start-m.margin):start]
		part := text[start:end]
		after := text[end:min(len(text), end+m.margin)]
		want := m.Part("", text, "")[start:end]
		assert.Equal(t, want, m.Part(before, part, after), "Part")
		for _, source := range []io.Reader{
			strings.NewReader(part), iotest.OneByteReader(strings.NewReader(part)),
			iotest.DataErrReader(strings.NewReader(part)),
		} {
			got, err := io.ReadAll(m.Reader(before, source, after))
			require.NoError(t, err)
			assert.Equal(t, want, string(got))
		}
	})
}
