package uibase

import (
	"html"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Whatever the header holds, a link stays on this site and needs no escaping.
func FuzzForwardedContext(f *testing.F) {
	for _, seed := range []string{"/a/b%40c/", "//host", "/%2e%2e", `/"`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, header string) {
		root := Mount{}.Root(&http.Request{Header: http.Header{"X-Forwarded-Context": {header}}})
		link, err := url.Parse(root + "/json/")
		require.NoError(t, err, "%q gives the link", header)
		assert.Empty(t, link.Host, "%q gives the link", header)
		assert.Empty(t, link.Scheme, "%q gives the link", header)
		assert.Regexp(t, `/json/$`, link.Path, "%q gives the link", header)
		if html.EscapeString(root) != root || strings.ContainsAny(root, "; \\\r\n") {
			t.Errorf("%q gives the root %q", header, root)
		}
	})
}
