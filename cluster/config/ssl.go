package config

import (
	"crypto/tls"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// The namespaces of Spark's TLS settings.
const (
	sslPrefix    = "spark.ssl."
	sslRPCPrefix = "spark.ssl.rpc."
	sslWebPrefix = "spark.ssl.standalone."
)

// SSL is one namespace of Spark's TLS settings (SSLOptions.scala). If it is not enabled, all fields are zero.
type SSL struct {
	Enabled bool
	// Prefix is the namespace, such as "spark.ssl.rpc.", for messages.
	Prefix string

	// Either KeyStore is set, a PKCS12 or JKS file, or PrivateKey and CertChain, which are PEM files.
	KeyStore, PrivateKey, CertChain string
	// KeyPassword protects the key in either form. KeyStorePassword protects the store.
	KeyPassword, KeyStorePassword Secret
	// TrustStore is a PKCS12 or JKS file, or empty. RPC does not use it together with PEM files, and the web UI uses it
	// only with NeedClientAuth.
	TrustStore         string
	TrustStorePassword Secret

	// Version is the only TLS version to use, as in crypto/tls, or 0 for both 1.2 and 1.3.
	Version uint16
	// CipherSuites restricts the cipher suites unless it is empty (enabledAlgorithms).
	CipherSuites []uint16

	// NeedClientAuth requires client certificates. Only the web UI has it.
	NeedClientAuth bool
	// Port is the HTTPS port of the web UI if PortSet is true; 0 selects a free one.
	Port    int
	PortSet bool
}

// sslPasswordVariables maps the passwords to the variables in which a worker passes them to its processes.
var sslPasswordVariables = map[string]string{
	"keyPassword":        "_SPARK_SSL_RPC_KEY_PASSWORD",
	"keyStorePassword":   "_SPARK_SSL_RPC_KEY_STORE_PASSWORD",
	"privateKeyPassword": "_SPARK_SSL_RPC_PRIVATE_KEY_PASSWORD",
	"trustStorePassword": "_SPARK_SSL_RPC_TRUST_STORE_PASSWORD",
}

// sslNames lists the properties of a namespace. The store types are detected from the files, and changed files are
// always reloaded, so the last four need not be read.
var sslNames = []string{
	"enabled", "port", "protocol", "enabledAlgorithms", "needClientAuth", "openSslEnabled", "keyStore",
	"keyStorePassword", "keyPassword", "privateKey", "privateKeyPassword", "certChain", "trustStore",
	"trustStorePassword", "keyStoreType", "trustStoreType", "trustStoreReloadingEnabled", "trustStoreReloadIntervalMs",
}

// otherSSLPrefixes belong to applications and to the history server, which may share the properties file.
var otherSSLPrefixes = []string{"spark.ssl.historyServer.", "spark.ssl.ui.", "spark.ssl.useNodeLocalConf"}

// applySSL reads spark.ssl.rpc.* and, for a program with a web UI, spark.ssl.standalone.*.
func (l *loader) applySSL(s *SparkSecurity, web bool) error {
	var inherit bool
	err := l.readProperty(sslPrefix+"enabled", bind(&inherit, boolean))
	if err != nil {
		return err
	}
	s.RPCSSL, err = sslReader{l, sslRPCPrefix, inherit}.read()
	if err != nil {
		return err
	}
	if web {
		s.WebSSL, err = sslReader{l, sslWebPrefix, inherit}.read()
		if err != nil {
			return err
		}
	}
	return l.checkSSLKeys(inherit)
}

// checkSSLKeys rejects a misspelled switch, and warns about other properties under spark.ssl that have no effect.
func (l *loader) checkSSLKeys(inherit bool) error {
	for _, key := range l.propertyNames() {
		startsWith := func(prefix string) bool { return strings.HasPrefix(key, prefix) }
		prefixes := []string{sslRPCPrefix, sslWebPrefix, sslPrefix}
		i := slices.IndexFunc(prefixes, startsWith)
		if i < 0 || slices.ContainsFunc(otherSSLPrefixes, startsWith) {
			continue
		}
		prefix := prefixes[i]
		_, switched := l.properties[prefix+"enabled"]
		known := slices.Contains(sslNames, key[len(prefix):])
		switch {
		case !known && strings.HasSuffix(key, "enabled") && !strings.EqualFold(l.properties[key], "false"):
			return &SecurityError{Key: key, Replacement: sslRPCPrefix + "enabled or " + sslWebPrefix + "enabled"}
		case !known:
			l.warn("%s has no effect: unknown property", key)
		case !switched && (prefix != sslWebPrefix || !inherit):
			l.warn("%s has no effect: %senabled is not set", key, prefix)
		}
	}
	return nil
}

// sslReader reads one namespace. Spark inherits from spark.ssl.* only if spark.ssl.enabled is true.
type sslReader struct {
	*loader
	prefix  string
	inherit bool
}

// get returns a property of the namespace, from the first source that has it, and the name under which it was found.
func (r sslReader) get(name string) (key, value string) {
	if v, ok := r.properties[r.prefix+name]; ok {
		return r.prefix + name, r.substitute(v)
	}
	if env := sslPasswordVariables[name]; env != "" && r.env(env) != "" {
		value, _ = r.LookupEnv(env)
		return env, value
	}
	if v, ok := r.properties[sslPrefix+name]; ok && r.inherit {
		return sslPrefix + name, r.substitute(v)
	}
	return "", ""
}

func (r sslReader) text(name string) string {
	_, value := r.get(name)
	return value
}

var reference = regexp.MustCompile(`\$\{\S+?\}`)

// substitute expands ${env:NAME} and ${PROPERTY}, which Spark allows in TLS settings. Unknown references stay.
func (l *loader) substitute(value string) string {
	return reference.ReplaceAllStringFunc(value, func(ref string) string {
		name := ref[len("${") : len(ref)-1]
		v, ok := l.properties[name]
		if env, isEnv := strings.CutPrefix(name, "env:"); isEnv {
			v, ok = l.LookupEnv(env)
		}
		if !ok {
			return ref
		}
		return v
	})
}

func (r sslReader) read() (SSL, error) {
	rpc := r.prefix == sslRPCPrefix
	s := SSL{Enabled: r.inherit && !rpc, Prefix: r.prefix} // RPC does not inherit the switch
	if err := r.readProperty(r.prefix+"enabled", bind(&s.Enabled, boolean)); err != nil {
		return SSL{}, err
	}
	if !s.Enabled {
		return SSL{}, nil
	}
	var openSSL bool
	fields := map[string]field{
		"protocol":          bind(&s.Version, tlsVersion),
		"enabledAlgorithms": bind(&s.CipherSuites, cipherSuites),
		"needClientAuth":    bind(&s.NeedClientAuth, boolean),
		"openSslEnabled":    bind(&openSSL, boolean),
	}
	for name, f := range fields {
		if key, value := r.get(name); key != "" {
			if err := f.set(key, value); err != nil {
				return SSL{}, err
			}
		}
	}
	if port, ok := r.properties[r.prefix+"port"]; ok { // never inherited
		s.PortSet = true
		if err := portNumber.read(r.prefix+"port", r.substitute(port), &s.Port); err != nil {
			return SSL{}, err
		}
	}
	if key, _ := r.get("needClientAuth"); rpc && s.NeedClientAuth {
		s.NeedClientAuth = false
		r.warn("%s has no effect on RPC: Spark's clients present no certificate; use %s", key, keyAuthenticate)
	}
	if err := r.readFiles(&s, rpc, openSSL); err != nil {
		return SSL{}, err
	}
	return s, nil
}

// readFiles selects the files as Spark does: RPC prefers PEM, and the web UI prefers the key store.
func (r sslReader) readFiles(s *SSL, rpc, openSSL bool) error {
	store := r.text("keyStore")
	key, chain := r.text("privateKey"), r.text("certChain")
	pem := key != "" && chain != ""
	switch {
	case pem && rpc && !openSSL && store == "": // TransportConf.sslRpcEnabledAndKeysAreValid
		return fmt.Errorf("%sprivateKey requires %[1]sopenSslEnabled=true, as in Spark", r.prefix)
	case pem && (rpc || store == ""):
		s.PrivateKey = key
		s.CertChain = chain
		s.KeyPassword = Secret(r.text("privateKeyPassword"))
	case store != "":
		s.KeyStore = store
		s.KeyStorePassword = Secret(r.text("keyStorePassword"))
		s.KeyPassword = Secret(r.text("keyPassword"))
		if s.KeyPassword == "" {
			s.KeyPassword = s.KeyStorePassword
		}
	default:
		return fmt.Errorf("TLS is enabled for %s* but there is no key: set %[1]skeyStore, or %[1]sprivateKey and "+
			"%[1]scertChain (spark.ssl.* applies only if spark.ssl.enabled is true)", r.prefix)
	}
	if rpc && s.KeyStore != "" || s.NeedClientAuth {
		s.TrustStore = r.text("trustStore")
		s.TrustStorePassword = Secret(r.text("trustStorePassword"))
	} else if name, _ := r.get("trustStore"); rpc && strings.HasPrefix(name, r.prefix) {
		r.warn("%s has no effect: with PEM files, Spark trusts the certificates in %scertChain", name, r.prefix)
	}
	if s.NeedClientAuth && s.TrustStore == "" {
		return fmt.Errorf("%sneedClientAuth requires %[1]strustStore", r.prefix)
	}
	return nil
}

var (
	tlsVersion = format[uint16]{"TLSv1.2, TLSv1.3 or TLS", func(v string) (uint16, bool) {
		version, ok := map[string]uint16{"TLS": 0, "TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}[v]
		return version, ok
	}}
	// As in Spark, cipher suites that are not available are dropped from the list.
	cipherSuites = format[[]uint16]{
		"a list that contains an ECDHE or TLS 1.3 cipher suite, such as TLS_AES_256_GCM_SHA384",
		func(v string) (ids []uint16, _ bool) {
			names := splitList(v, ",")
			for _, suite := range tls.CipherSuites() {
				if slices.Contains(names, suite.Name) {
					ids = append(ids, suite.ID)
				}
			}
			return ids, len(ids) > 0 || len(names) == 0
		},
	}
)
