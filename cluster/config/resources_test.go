package config

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAllowedResourcesAreNormalized(t *testing.T) {
	assert.True(t, (REST{}).AllowsResource("file:/any/../a.jar"), "without patterns, a resource is refused")
	var r REST
	for _, p := range []string{`file:/usr/share/.*`, `hdfs://nn/apps/.*\.jar`, `/opt/.*`, `s3:/a|s3:/ab`, `gs:/.*?`} {
		r.AllowedAppResources = append(r.AllowedAppResources, regexp.MustCompile(p))
	}
	for url, want := range map[string]bool{
		"file:/usr/share/a.jar": true, "file:/usr/share/x/../a..jar": true, "hdfs://nn/apps/a%20b.jar": true,
		"/opt/a.jar": true, "s3:/ab": true, "gs:/x": true,

		"file:/usr/share/../../etc/x": false, "file:/usr/share/%2e%2E/%2e./etc/x": false,
		"file:/usr/share/..%2f..%2Fetc/x": false, `file:/usr/share/..\..\etc/x`: false, "file:/usr/share/..": false,
		"file:/usr/share/../../etc/x?/../../usr/share/a.jar": false, "/opt/a#/../../etc/x": false,
		"hdfs://nn/apps/../tmp/a.jar": false, "hdfs://nn/apps//../a.jar": false, "/opt/../etc/x": false,
		"s3:/abc": false, "evil /opt/a.jar": false, "": false,
	} {
		assert.Equal(t, want, r.AllowsResource(url), "%q", url)
	}
}
