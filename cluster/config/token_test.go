package config

import (
	"crypto/sha256"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	longToken  = "0123456789abcdef0123"
	otherToken = "fedcba9876543210fedc"
)

func TestParseTokens(t *testing.T) {
	single := []Token{{SingleTokenName, RoleOperate, sha256.Sum256([]byte(longToken)), longToken, true}}
	for text, want := range map[string][]Token{
		longToken + "\n":                  single,
		"\ufeff" + longToken + "\r\n":     single,
		"\ufeffops operate " + longToken:  {{"ops", RoleOperate, sha256.Sum256([]byte(longToken)), longToken, false}},
		" " + longToken + " \r\n\n# note": single,
		"# name role token\r\n\r\nops operate " + longToken + "\r\n\tgrafana  read\t" + otherToken: {
			{"ops", RoleOperate, sha256.Sum256([]byte(longToken)), longToken, false},
			{"grafana", RoleRead, sha256.Sum256([]byte(otherToken)), otherToken, false}},
	} {
		got, err := ParseTokens([]byte(text))
		require.NoError(t, err, "file %q", text)
		assert.Equal(t, want, got, "file %q", text)
	}
}

func TestParseTokensErrors(t *testing.T) {
	many := strings.Builder{}
	for i := range maxTokens + 1 {
		many.WriteString("t" + strings.Repeat("x", i%60) + string(rune('a'+i/60)) + " operate " + longToken +
			strings.Repeat("y", i) + "\n")
	}
	for text, want := range map[string]string{
		"ops operate":                                           "line 1: found 2 fields",
		"# x\nsecret-alone-after-a-comment":                     "line 2: found 1 fields",
		"ops operate " + longToken + " x":                       "line 1: found 4 fields",
		"ops admin " + longToken:                                "the role must be read or operate",
		"ops OPERATE " + longToken:                              "the role must be read or operate",
		"o/ps operate " + longToken:                             "line 1: the name",
		strings.Repeat("n", 65) + " read " + longToken:          "line 1: the name",
		"ops operate short":                                     "shorter than 16",
		"ops operate " + longToken + "\x01":                     "control characters",
		"ops read " + longToken:                                 "no token has the role operate",
		"ops operate " + longToken + "\nops read " + otherToken: "line 2: duplicate name",
		"ops operate " + longToken + "\netl read " + longToken:  "line 2: duplicate token",
		"ops operate " + strings.Repeat("x", maxTokenBytes):     "longer than 4096",
		many.String():                                           "more than 256 tokens",
		"# " + strings.Repeat("x", maxTokenFileBytes):           "larger than 262144 bytes",
		"":                                       "first line is empty",
		longToken + "\nalice read " + otherToken: "line 2: a token without a name must be the only one",
		longToken + "\n\n" + otherToken:          "line 3: a token without a name must be the only one",
	} {
		_, err := ParseTokens([]byte(text))
		require.ErrorContains(t, err, want, "file %.60q", text)
		for _, secret := range []string{longToken, otherToken, "secret-alone"} {
			assert.NotContains(t, err.Error(), secret, "the error contains a token")
		}
	}
}

func TestWorldReadableTokenFileIsRejected(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens")
	require.NoError(t, os.WriteFile(path, []byte(longToken), 0o600))
	for mode, good := range map[os.FileMode]bool{
		0o600: true, 0o440: true, 0o400: true, 0o604: false, 0o644: false, 0o602: false,
	} {
		require.NoError(t, os.Chmod(path, mode))
		_, master := ReadTokens(path)
		_, client := ReadTokenFile(path)
		for reader, err := range map[string]error{"master": master, "client": client} {
			if good {
				assert.NoError(t, err, "%s, mode %04o", reader, mode)
			} else {
				assert.ErrorContains(t, err, "chmod o= "+path, "%s, mode %04o", reader, mode)
			}
		}
	}
}

func TestReadTokenFileRejectsTokenList(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens")
	require.NoError(t, os.WriteFile(path, []byte("ops operate "+longToken+"\n"), 0o600))
	token, err := ReadTokenFile(path)
	require.Error(t, err)
	assert.Empty(t, token)
	assert.ErrorContains(t, err, "several words")
	assert.NotContains(t, err.Error(), longToken)
}

func TestReadTokenFileStripsByteOrderMark(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(path, []byte("\ufeffsecret\r\n"), 0o600))
	token, err := ReadTokenFile(path)
	require.NoError(t, err)
	assert.Equal(t, "secret", token)
}

func FuzzParseTokens(f *testing.F) {
	for _, s := range []string{"", "secret", "ops operate " + longToken,
		"# c\n\nops read " + longToken + "\netl operate " + otherToken, "a\x00b", "\n", "a b c d"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		tokens, err := ParseTokens(data)
		if err != nil {
			require.Nil(t, tokens, "got both tokens and an error")
			return
		}
		operate := false
		for i, x := range tokens {
			operate = operate || x.Role == RoleOperate
			require.True(t, isTokenName(x.Name), "the name %q was accepted", x.Name)
			require.Contains(t, []Role{RoleRead, RoleOperate}, x.Role)
			for _, y := range tokens[:i] {
				require.NotEqual(t, y.Name, x.Name, "duplicate name or token accepted")
				require.NotEqual(t, y.Sum, x.Sum)
			}
		}
		require.True(t, operate, "no token has the role operate")
	})
}

func TestWeakTokensAreRejected(t *testing.T) {
	for token, ok := range map[string]bool{
		"a": false, "0123456789abcde": false, strings.Repeat("ab", 32): false, "0123456789abcdef": true,
	} {
		for _, file := range []string{token + "\n", "ops operate " + token} {
			for _, parse := range []func([]byte) ([]Token, error){ParseTokens, ParseWorkerTokens} {
				_, err := parse([]byte(file))
				if ok {
					assert.NoError(t, err, "file %q", file)
				} else {
					assert.ErrorContains(t, err, "openssl rand", "file %q", file)
				}
			}
		}
	}
	tokens, err := ParseWorkerTokens([]byte("viewer read 0123456789abcdef"))
	require.NoError(t, err)
	assert.Len(t, tokens, 1, "a worker's file with only a read token")
}

func TestClosedReadsNeedACredential(t *testing.T) {
	c := world{env: map[string]string{"RAFTMASTER_WEB_READS": "closed", "RAFTMASTER_TOKEN_FILE": "t"}}.mustLoad(t)
	assert.True(t, c.ReadsNeedToken([]Token{{Single: true}}), "reading is open")
	c.AdminTokenFile = ""
	assert.ErrorContains(t, c.Validate(), "--token-file", "without a token file")
}
