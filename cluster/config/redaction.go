package config

import (
	"encoding/base64"
	"os"
	"regexp"
	"strings"

	"raftmaster/cluster/security/redact"
)

// Redactor returns the redactor for everything that a master shows, logs and stores.
func (c *Config) Redactor() *redact.Redactor {
	return newRedactor(&c.Security, c.UI.RedactionRegex, c.UI.StringRedactionRegex, c.Properties)
}

// Redactor returns the redactor for everything that a worker shows, logs and reports.
func (w *Worker) Redactor() *redact.Redactor {
	return newRedactor(&w.Security, w.UI.RedactionRegex, w.UI.StringRedactionRegex, w.Properties)
}

// newRedactor returns a redactor that also hides the values of all properties, and of this process's variables, whose
// names suggest a secret. adjustShared has checked the expressions.
func newRedactor(s *SparkSecurity, names, texts string, properties map[string]string) *redact.Redactor {
	opts := redact.Options{Names: regexp.MustCompile(names), Authenticate: s.Authenticate}
	if texts != "" {
		opts.Strings = regexp.MustCompile(texts)
	}
	opts.Credentials = map[string]string{
		keyAuthSecret:   string(s.Secret),
		keyJWSKey:       base64.RawURLEncoding.EncodeToString([]byte(s.JWSKey)),
		driverUIKeyName: s.encodedDriverUIKey(),
	}
	// A worker ignores the REST gateway's filter, and so has not decoded its key.
	if key := properties[keyJWSKey]; s.JWSKey == "" && key != redact.Mark {
		opts.Credentials[keyJWSKey] = key
	}
	for prefix, ssl := range map[string]*SSL{"spark.ssl.rpc.": &s.RPCSSL, "spark.ssl.standalone.": &s.WebSSL} {
		opts.Credentials[prefix+"keyPassword"] = string(ssl.KeyPassword)
		opts.Credentials[prefix+"keyStorePassword"] = string(ssl.KeyStorePassword)
		opts.Credentials[prefix+"trustStorePassword"] = string(ssl.TrustStorePassword)
	}
	add := func(name, value string) {
		if !redact.Secret(name) {
			return
		}
		if _, err := os.Stat(value); err != nil { // A path, as in PWD, is not a secret.
			opts.Literals = append(opts.Literals, value)
		}
	}
	for name, value := range properties {
		add(name, value)
	}
	for _, entry := range os.Environ() {
		name, value, _ := strings.Cut(entry, "=")
		add(name, value)
	}
	return redact.New(opts)
}
