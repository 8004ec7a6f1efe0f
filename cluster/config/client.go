package config

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"raftmaster/cluster/security/redact"
)

// Client is the configuration of a tool that connects to Spark's RPC ports, as returned by LoadClient.
type Client struct {
	// Security holds the settings for RPC. Those of the web UI and the REST gateway are not set.
	Security SparkSecurity
	// DriverProperties holds the properties behind Security that a submitted driver needs too, and those of the
	// driver's web UI. It omits the secrets, which the driver gets from its worker, but gives JWSFilter
	// Security.DriverUIKey unless the caller's conf has a key.
	DriverProperties map[string]string
	// Redactor finds the cluster's credentials, as a master with the same properties does.
	Redactor *redact.Redactor
	// Warnings describes security settings that have no effect.
	Warnings []string
}

// driverUIProperty matches the properties that enable or protect a driver's web UI, including those of servlet filters.
var driverUIProperty = regexp.MustCompile(
	`^spark\.(ui\.|ssl\.ui\.|redaction\.|(admin\.|modify\.)?acls|.+\.param(s$|\.))`)

// LoadClient reads Spark's security settings as spark-submit does: from conf, then from FlagPropertiesFile or
// else spark-defaults.conf. A secret alone implies spark.authenticate, because a client gives up no protection by that.
func LoadClient(src Source, conf map[string]string) (Client, error) {
	l := newLoader(src)
	if err := l.readFile(); err != nil {
		return Client{}, err
	}
	l.warnings = nil // the rest of the file is for other programs
	maps.Copy(l.properties, conf)
	hasSecret := l.env(envAuthSecret) != "" || l.properties[keyAuthSecret] != ""
	if _, ok := l.properties[keyAuthenticate]; !ok && hasSecret {
		l.properties[keyAuthenticate] = "true"
	}
	c := Client{DriverProperties: map[string]string{}}
	if err := l.applySecurity(&c.Security, slices.Concat(webKeys, restKeys)...); err != nil {
		return Client{}, err
	}
	for key, value := range l.properties {
		forRPC := key == keyAuthenticate || strings.HasPrefix(key, cryptoPrefix)
		forTLS := c.Security.RPCSSL.Enabled && strings.HasPrefix(key, sslPrefix)
		needed := forRPC || forTLS || driverUIProperty.MatchString(key)
		if needed && !IsSecretProperty(key) {
			c.DriverProperties[key] = value
		}
	}
	// The file's key may be stale, or that of the masters' own filter, which no job may get.
	if lacksUIKey(l.properties[keyUIFilters], conf) && c.Security.Secret != "" {
		c.DriverProperties[keyJWSKey] = c.Security.encodedDriverUIKey() // The masters keep it out of their log.
	}
	all := c.Security
	webPassword := func(name string) Secret {
		if password := l.properties[sslWebPrefix+name]; password != "" {
			return Secret(password)
		}
		return Secret(l.properties[sslPrefix+name])
	}
	all.WebSSL.KeyStorePassword = webPassword("keyStorePassword")
	all.WebSSL.KeyPassword = webPassword("keyPassword")
	if all.WebSSL.KeyPassword == "" {
		all.WebSSL.KeyPassword = all.WebSSL.KeyStorePassword
	}
	all.WebSSL.TrustStorePassword = webPassword("trustStorePassword")
	c.Redactor = newRedactor(&all, DefaultRedactionRegex, "", l.properties)
	c.Warnings = slices.Sorted(slices.Values(l.warnings))
	return c, nil
}

// SparkMasterProperties returns the properties that Spark's master would read, without checking them.
func SparkMasterProperties(src Source) (map[string]string, error) {
	l := newLoader(src)
	if err := l.readProperties(envMasterOpts); err != nil {
		return nil, err
	}
	return l.properties, nil
}
