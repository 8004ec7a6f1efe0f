package config

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
)

// driverUIKeyName names the result of SparkSecurity.DriverUIKey among the credentials of a redactor.
const driverUIKeyName = "spark.raftmaster.driverUiKey"

var errDriverUIKey = errors.New(keyJWSKey + " is the key of the drivers' web UIs, with which every job could use " +
	"this master: remove JWSFilter from the master's settings, or give it another key")

// DriverUIKey returns the key of JWSFilter in the web UIs of drivers, or nil without spark.authenticate. Masters sign
// with it and never accept it, because every job has it (ADR 0051).
func (s SparkSecurity) DriverUIKey() []byte {
	if s.Secret == "" {
		return nil
	}
	// The Helm chart derives the same key, and its templates have no HMAC.
	sum := sha256.Sum256([]byte("raftmaster driver UI " + s.Secret))
	return []byte(hex.EncodeToString(sum[:24]))
}

// encodedDriverUIKey returns DriverUIKey as the value of a property.
func (s SparkSecurity) encodedDriverUIKey() string {
	return base64.RawURLEncoding.EncodeToString(s.DriverUIKey())
}

// DriverUISettings returns the lines of a properties file that open a driver's web UI to the masters only.
func (s SparkSecurity) DriverUISettings() string {
	return `# A driver's web UI admits only the masters, so open it from the console. Spark 3 lacks the filter, and its
# UI stays off: the first value resolves to the default of that other setting, which is true since Spark 4.
spark.ui.enabled ${env:spark.ui.prometheus.enabled}
` + keyUIFilters + " " + jwsFilter + "\n" + keyJWSKey + " " + s.encodedDriverUIKey() + `
spark.ui.killEnabled false
`
}

// lacksUIKey reports whether filters, a value of spark.ui.filters, names JWSFilter and conf has no key for it. Spark
// takes a filter's parameters in two forms (JettyUtils.addFilters).
func lacksUIKey(filters string, conf map[string]string) bool {
	hasKey := conf[keyJWSKey] != "" || strings.Contains(conf["spark."+jwsFilter+".params"], "secretKey=")
	return !hasKey && slices.Contains(splitList(filters, ","), jwsFilter)
}

// CheckDriverUI returns an error if a driver with these properties would fail because JWSFilter has no key.
func CheckDriverUI(conf map[string]string) error {
	if strings.EqualFold(conf["spark.ui.enabled"], "false") || !lacksUIKey(conf[keyUIFilters], conf) {
		return nil
	}
	return errors.New("configure the driver's web UI: " + keyUIFilters + " names JWSFilter, but there is no " +
		keyAuthSecret + " to derive its key from, and a key in a properties file is not passed on; add --conf " +
		keyJWSKey + "=KEY or --conf spark.ui.enabled=false")
}
