package config

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode"

	"raftmaster/transport/adminapi"
)

// Limits of a token file.
const (
	maxTokenBytes     = 4096 // one line
	maxTokenFileBytes = 256 << 10
	maxTokens         = 256
	maxTokenName      = 64
	// A token has at least minTokenLength characters, minTokenVariety of them different. Others tend to be guessable.
	minTokenLength  = 16
	minTokenVariety = 5
)

// byteOrderMark is the invisible prefix that some editors add to UTF-8 files. It is not part of a token.
var byteOrderMark = []byte("\ufeff")

// SingleTokenName is the name of the token in a file that holds only one.
const SingleTokenName = "admin"

// Role defines the permissions of a token.
type Role string

// The roles. RoleOperate includes RoleRead.
const (
	RoleRead    Role = "read"
	RoleOperate Role = "operate"
)

// The values of Config.WebReads.
const (
	ReadsOpen   = "open"
	ReadsClosed = "closed"
)

// Token is an entry of a master's token file. Requests are checked against the digest Sum.
type Token struct {
	// Name identifies the token in events and logs.
	Name string
	Role Role
	Sum  [sha256.Size]byte
	// Value is kept to be masked in the logs of jobs.
	Value Secret
	// Single marks the token of a file that has no names and roles.
	Single bool
}

func newToken(name string, role Role, value string) Token {
	return Token{Name: name, Role: role, Sum: sha256.Sum256([]byte(value)), Value: Secret(value)}
}

// ParseTokens parses a master's token file, which has one of two forms. If the first line is a single word, it is the
// only token, with RoleOperate and SingleTokenName. Otherwise each token has a line NAME ROLE TOKEN. Other lines are
// blank, or a comment starting with '#'. Errors give the line number but never the content.
func ParseTokens(data []byte) ([]Token, error) {
	tokens, err := ParseWorkerTokens(data)
	if err == nil && !slices.ContainsFunc(tokens, func(t Token) bool { return t.Role == RoleOperate }) {
		return nil, fmt.Errorf("no token has the role %s", RoleOperate)
	}
	return tokens, err
}

// ParseWorkerTokens is like ParseTokens but needs no token with RoleOperate, because a worker's pages are read-only.
func ParseWorkerTokens(data []byte) ([]Token, error) {
	data = bytes.TrimPrefix(data, byteOrderMark)
	first, _, _ := bytes.Cut(data, []byte("\n"))
	if line := strings.TrimSpace(string(first)); !strings.HasPrefix(line, "#") && len(strings.Fields(line)) < 2 {
		return parseSingleToken(data)
	}
	if len(data) > maxTokenFileBytes {
		return nil, fmt.Errorf("file is larger than %d bytes", maxTokenFileBytes)
	}
	var out []Token
	names, sums := map[string]bool{}, map[[sha256.Size]byte]bool{}
	for i, text := range strings.Split(string(data), "\n") {
		text = strings.TrimSpace(text)
		if isBlankOrComment(text) {
			continue
		}
		t, err := parseTokenLine(text)
		switch {
		case err != nil:
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		case names[t.Name]:
			return nil, fmt.Errorf("line %d: duplicate name", i+1)
		case sums[t.Sum]:
			return nil, fmt.Errorf("line %d: duplicate token", i+1)
		case len(out) == maxTokens:
			return nil, fmt.Errorf("line %d: more than %d tokens", i+1, maxTokens)
		}
		names[t.Name] = true
		sums[t.Sum] = true
		out = append(out, t)
	}
	return out, nil
}

func isBlankOrComment(line string) bool { return line == "" || strings.HasPrefix(line, "#") }

// parseSingleToken parses a file whose first line is a token without a name and a role.
func parseSingleToken(data []byte) ([]Token, error) {
	token, err := singleToken(data)
	if err != nil {
		return nil, err
	}
	if err := checkStrength(token); err != nil {
		return nil, err
	}
	for i, text := range strings.Split(string(data), "\n") {
		if i > 0 && !isBlankOrComment(strings.TrimSpace(text)) {
			return nil, fmt.Errorf("line %d: a token without a name must be the only one; to have several, "+
				"write each as NAME ROLE TOKEN, and the first as %s %s TOKEN", i+1, SingleTokenName, RoleOperate)
		}
	}
	t := newToken(SingleTokenName, RoleOperate, token)
	t.Single = true
	return []Token{t}, nil
}

func parseTokenLine(text string) (Token, error) {
	f := strings.Fields(text)
	switch {
	case len(text) > maxTokenBytes:
		return Token{}, fmt.Errorf("longer than %d bytes", maxTokenBytes)
	case len(f) != 3:
		return Token{}, fmt.Errorf("found %d fields, want NAME ROLE TOKEN", len(f))
	case !isTokenName(f[0]):
		return Token{}, fmt.Errorf("the name must have 1 to %d letters, digits or any of . _ @ -", maxTokenName)
	case f[1] != string(RoleRead) && f[1] != string(RoleOperate):
		return Token{}, fmt.Errorf("the role must be %s or %s", RoleRead, RoleOperate)
	case strings.ContainsFunc(f[2], unicode.IsControl):
		return Token{}, errors.New("the token contains control characters")
	}
	return newToken(f[0], Role(f[1]), f[2]), checkStrength(f[2])
}

func checkStrength(token string) error {
	if why := weakness(token); why != "" {
		return fmt.Errorf("the token %s; %s", why, generateSecret)
	}
	return nil
}

const generateSecret = "generate one with openssl rand -hex 32"

// weakness returns the reason why a token or the shared secret can be guessed, or "".
func weakness(secret string) string {
	characters := []rune(secret)
	if len(characters) < minTokenLength {
		return fmt.Sprintf("is shorter than %d characters", minTokenLength)
	}
	slices.Sort(characters)
	if len(slices.Compact(characters)) < minTokenVariety {
		return fmt.Sprintf("has fewer than %d different characters", minTokenVariety)
	}
	return ""
}

var tokenName = regexp.MustCompile(`^[a-zA-Z0-9._@-]+$`)

func isTokenName(s string) bool { return len(s) <= maxTokenName && tokenName.MatchString(s) }

// singleToken returns the first line of a file, trimmed.
func singleToken(data []byte) (string, error) {
	line, _, ended := strings.Cut(string(data), "\n")
	token := strings.TrimSpace(line)
	switch {
	case token == "":
		return "", errors.New("the first line is empty")
	case strings.ContainsFunc(token, unicode.IsControl):
		return "", errors.New("the first line contains control characters")
	case len(token) > maxTokenBytes, !ended && len(data) > maxTokenBytes:
		return "", fmt.Errorf("the first line is longer than %d bytes", maxTokenBytes)
	}
	return token, nil
}

// ReadTokens reads and parses a master's token file, which must not be accessible to other users.
func ReadTokens(path string) ([]Token, error) {
	data, err := ReadFileSoon(path, maxTokenFileBytes, true)
	if err != nil {
		return nil, fmt.Errorf("read token file %s: %w", path, err)
	}
	tokens, err := ParseTokens(data)
	if err != nil {
		return nil, fmt.Errorf("read token file %s: %w", path, err)
	}
	return tokens, nil
}

// ReadsNeedToken reports whether a master that starts with these tokens requires one for reading. Without WebReads,
// only a file in the form of a single token leaves reading open. Deleting lines from a list never yields that form, so
// revoking a token opens nothing, even after a restart.
func (c Config) ReadsNeedToken(tokens []Token) bool {
	if c.WebReads != "" {
		return c.WebReads == ReadsClosed
	}
	return len(tokens) != 1 || !tokens[0].Single
}

// validateReads rejects a WebReads that cannot take effect.
func (c Config) validateReads() error {
	s := c.Security
	otherCredential := s.UIFilter || c.WebTLS.CA != "" || s.WebSSL.NeedClientAuth
	if c.WebReads == ReadsClosed && c.AdminTokenFile == "" && !otherCredential {
		return errors.New("--web-reads is closed, but no credential could open it: set --token-file")
	}
	return nil
}

// CheckTokenFile returns the error of ReadTokens for AdminTokenFile, if it is set.
func (c Config) CheckTokenFile() error {
	if c.AdminTokenFile == "" {
		return nil
	}
	_, err := ReadTokens(c.AdminTokenFile)
	if errors.Is(err, os.ErrPermission) && c.DataDirIsDefault {
		return fmt.Errorf("%w; %s", err, rootHint)
	}
	return err
}

// ReadTokenFile reads a client's token from the first line of a file. The line must be a single word of at most 4 KiB.
func ReadTokenFile(path string) (string, error) {
	data, err := ReadSecretFile(path, maxTokenBytes+1)
	if err != nil {
		return "", fmt.Errorf("read token file %s: %w", path, err)
	}
	token, err := singleToken(bytes.TrimPrefix(data, byteOrderMark))
	if err != nil {
		return "", fmt.Errorf("read token file %s: %w", path, err)
	}
	if len(strings.Fields(token)) > 1 {
		return "", fmt.Errorf("read token file %s: the first line has several words: "+
			"a client's file holds only the token, without name and role", path)
	}
	return token, nil
}

// ReadSecretFile reads at most limit+1 bytes of a file, so that the caller can detect an oversized file and a device
// cannot block it forever. Except on Windows, it rejects a regular file that other users can read or write. It waits
// for the writer of a pipe. Errors omit the path.
func ReadSecretFile(path string, limit int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, withoutPath(err)
	}
	defer func() { _ = f.Close() }()
	return readLimited(f, limit, true)
}

// pipeTimeout is how long ReadFileSoon waits for the writer of a pipe to finish.
const pipeTimeout = 5 * time.Second

// ReadFileSoon is like ReadSecretFile for a master, which must not block: a pipe without a writer reads as empty, and a
// slow writer causes a timeout. Permissions are checked only if secret is true.
func ReadFileSoon(path string, limit int, secret bool) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, withoutPath(err)
	}
	defer func() { _ = f.Close() }()
	if err := f.SetReadDeadline(time.Now().Add(pipeTimeout)); err != nil && !errors.Is(err, os.ErrNoDeadline) {
		return nil, withoutPath(err)
	}
	return readLimited(f, limit, secret)
}

func readLimited(f *os.File, limit int, secret bool) ([]byte, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, withoutPath(err)
	}
	// Pipes and devices store nothing, so their permissions do not matter.
	if mode := info.Mode(); secret && mode.IsRegular() && openToOthers(mode) {
		return nil, fmt.Errorf("file is accessible to other users (mode %04o); run chmod o= %s",
			mode.Perm(), adminapi.ShellQuote(f.Name()))
	}
	data, err := io.ReadAll(io.LimitReader(f, int64(limit)+1))
	return data, withoutPath(err)
}

// withoutPath strips the path from a file error, because callers add it themselves.
func withoutPath(err error) error {
	var pathErr *fs.PathError
	if errors.As(err, &pathErr) {
		return pathErr.Err
	}
	return err
}
