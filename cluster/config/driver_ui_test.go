package config

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// driverUIKey belongs to the secret in authenticated. Generated files and the Helm chart depend on its derivation.
const driverUIKey = "Y2E5MWI4MTg2MGJkOGVjN2RiM2YxZTBhOGU1NTJhOGFiM2RmMzIxMDdhNTZkOTcz"

func TestMasterRefusesTheKeyOfDrivers(t *testing.T) {
	for _, filters := range []string{keyUIFilters, keyRESTFilters} {
		w := securityWorld{properties: authenticated + filters + "=" + jwsFilter + " " + keyJWSKey + "=" + driverUIKey}
		if _, _, err := w.loadAs("master"); !errors.Is(err, errDriverUIKey) {
			t.Errorf("%s: got %v, want %v", filters, err, errDriverUIKey)
		}
	}
}

func TestClientPassesOnOnlyTheKeyOfDrivers(t *testing.T) {
	for key, want := range map[string]string{driverUIKey: driverUIKey, strings.Repeat("A", 64): ""} {
		c, err := LoadClient(world{}.source(), map[string]string{
			keyAuthSecret: "hunter2-01234567", keyUIFilters: jwsFilter, keyJWSKey: key,
		})
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, c.DriverProperties[keyJWSKey]); diff != "" {
			t.Errorf("key (-want +got):\n%s", diff)
		}
	}
}

func TestKeyOfDriversIsACredential(t *testing.T) {
	c := Config{Security: SparkSecurity{Authenticate: true, Secret: "hunter2-01234567"}}
	c.UI.RedactionRegex = DefaultRedactionRegex
	if !c.Redactor().HasCredential("--key=" + driverUIKey) {
		t.Error("the key would be stored and shown")
	}
}
