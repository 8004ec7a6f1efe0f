package config

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// driverUIKey belongs to the secret in authenticated. Generated files and the Helm chart depend on its derivation.
const driverUIKey = "Y2E5MWI4MTg2MGJkOGVjN2RiM2YxZTBhOGU1NTJhOGFiM2RmMzIxMDdhNTZkOTcz"

func TestMasterRefusesTheKeyOfDrivers(t *testing.T) {
	for _, filters := range []string{keyUIFilters, keyRESTFilters} {
		w := securityWorld{properties: authenticated + filters + "=" + jwsFilter + " " + keyJWSKey + "=" + driverUIKey}
		_, _, err := w.loadAs("master")
		assert.ErrorIs(t, err, errDriverUIKey, filters)
	}
}

func TestClientDerivesTheKeyOfDrivers(t *testing.T) {
	const (
		secret = keyAuthSecret + " hunter2-01234567\n"
		filter = keyUIFilters + " a.Filter, " + jwsFilter + "\n"
	)
	other := strings.Repeat("A", 64)
	for name, test := range map[string]struct {
		file string
		conf map[string]string
		want string
	}{
		"current key":    {file: secret + filter + keyJWSKey + " " + driverUIKey, want: driverUIKey},
		"stale key":      {file: secret + filter + keyJWSKey + " " + other, want: driverUIKey},
		"no key":         {file: secret + filter, want: driverUIKey},
		"key of the job": {file: secret + filter, conf: map[string]string{keyJWSKey: other}},
		"no filter":      {file: secret},
		"no secret":      {file: filter + keyJWSKey + " " + other},
	} {
		t.Run(name, func(t *testing.T) {
			w := world{flags: Flags{FlagPropertiesFile: "/f"}, files: map[string]string{"/f": test.file}}
			c, err := LoadClient(w.source(), test.conf)
			require.NoError(t, err)
			require.Equal(t, test.want, c.DriverProperties[keyJWSKey])
		})
	}
}

func TestCheckDriverUI(t *testing.T) {
	require.ErrorContains(t, CheckDriverUI(map[string]string{keyUIFilters: jwsFilter}), "--conf "+keyJWSKey)
	for _, conf := range []map[string]string{
		{keyUIFilters: "a.Filter"},
		{keyUIFilters: jwsFilter, keyJWSKey: driverUIKey},
		{keyUIFilters: jwsFilter, "spark." + jwsFilter + ".params": "secretKey=" + driverUIKey},
		{keyUIFilters: jwsFilter, "spark.ui.enabled": "false"},
	} {
		require.NoError(t, CheckDriverUI(conf), "properties %v", conf)
	}
}

func TestKeyOfDriversIsACredential(t *testing.T) {
	c := Config{Security: SparkSecurity{Authenticate: true, Secret: "hunter2-01234567"}}
	c.UI.RedactionRegex = DefaultRedactionRegex
	assert.True(t, c.Redactor().HasCredential("--key="+driverUIKey), "the key would be stored and shown")
}
