package uibase

import (
	"html"
	"net/http"
	"net/url"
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
		require.NoError(t, err, "header %q", header)
		assert.Empty(t, link.Host, "header %q", header)
		assert.Empty(t, link.Scheme, "header %q", header)
		assert.Regexp(t, `/json/$`, link.Path, "header %q", header)
		assert.Equal(t, html.EscapeString(root), root, "header %q", header)
		assert.NotRegexp(t, `[; \\\r\n]`, root, "header %q", header)
	})
}
