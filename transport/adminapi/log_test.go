package adminapi

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPrintableLog(t *testing.T) {
	for in, want := range map[string]string{
		"a\tb\r\nc\rd\n": "a\tb\nc␍d\n", "é\xc3": "é\uFFFD", "\x1b[2J\x7f\u009b": "␛[2J\uFFFD\uFFFD", "": "",
	} {
		assert.Equal(t, want, PrintableLog(in), "%q", in)
	}
}
