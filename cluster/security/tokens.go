package security

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"slices"

	"raftmaster/cluster/config"
	"raftmaster/transport/web/webauth"
)

// tokenFile implements webauth.Tokens with the admin token file.
type tokenFile struct {
	reloadable[[]config.Token]
	// readsNeedToken is decided at the start. No reload changes it.
	readsNeedToken bool
}

func newTokenFile(path string, worker bool) *tokenFile {
	parse := config.ParseTokens
	if worker {
		parse = config.ParseWorkerTokens
	}
	return &tokenFile{reloadable: reloadable[[]config.Token]{
		description: "admin token file",
		files:       []file{{path: path, secret: true}},
		parse: func(contents [][]byte) (*[]config.Token, error) {
			tokens, err := parse(contents[0])
			if err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			return &tokens, nil
		},
	}}
}

// Find implements webauth.Tokens. It compares the digest with that of every token, in constant time.
func (f *tokenFile) Find(given string) (webauth.Token, bool) {
	tokens := *f.get()
	sum := sha256.Sum256([]byte(given))
	found := -1
	for i := range tokens {
		found = subtle.ConstantTimeSelect(subtle.ConstantTimeCompare(sum[:], tokens[i].Sum[:]), i, found)
	}
	return tokenAt(tokens, found)
}

// Named implements webauth.Tokens.
func (f *tokenFile) Named(name string) (webauth.Token, bool) {
	tokens := *f.get()
	return tokenAt(tokens, slices.IndexFunc(tokens, func(t config.Token) bool { return t.Name == name }))
}

func tokenAt(tokens []config.Token, i int) (webauth.Token, bool) {
	if i < 0 {
		return webauth.Token{}, false
	}
	return webauth.Token{Name: tokens[i].Name, Operate: tokens[i].Role == config.RoleOperate, Sum: tokens[i].Sum}, true
}

// ReadsNeedToken implements webauth.Tokens.
func (f *tokenFile) ReadsNeedToken() bool { return f.readsNeedToken }

// readsNeedTokenAtStart reports whether a process that started now would require a token for reading. A worker always
// does, since it has nothing else to protect.
func (cr *Credentials) readsNeedTokenAtStart() bool {
	return cr.worker || cr.cfg.ReadsNeedToken(*cr.tokens.get())
}

// readsNote describes how a restart would change who may read, or returns "".
func (cr *Credentials) readsNote() string {
	switch {
	case cr.tokens == nil || cr.tokens.readsNeedToken == cr.readsNeedTokenAtStart():
		return ""
	case cr.tokens.readsNeedToken:
		return "the token file now holds a single token, so the next start opens reading to any client; " +
			"set --web-reads closed to prevent that"
	}
	return "the token file now has names and roles, but reading stays open to any client until the next start; " +
		"restart this master, or set --web-reads open"
}
