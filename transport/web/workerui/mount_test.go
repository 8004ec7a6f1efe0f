package workerui

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPagesBelowAPrefix(t *testing.T) {
	for _, c := range []struct {
		base, redirectURI, header string
		reverseProxy              bool
		root, json                string
	}{
		{root: ".", json: "json/"},
		{base: "/w/", header: "/other", root: "/w", json: "json/"},
		{header: "/w", root: "/w", json: "json/"},
		{header: "//evil.example", root: ".", json: "json/"},
		{base: "/master", reverseProxy: true, header: "/master/proxy/w", root: "/master/proxy/w", json: "json/"},
		{base: "/w", redirectURI: "https://gateway.example/", root: "/w", json: "https://gateway.example/w/json/"},
	} {
		f := newFixture(t)
		f.opts.ProxyBase, f.opts.ProxyRedirectURI, f.opts.ReverseProxy = c.base, c.redirectURI, c.reverseProxy
		page := f.do(http.MethodGet, "/", "X-Forwarded-Context", c.header).Body.String()
		mustContain(t, page, `href="`+c.root+`/static/console.css`, `href="`+c.root+`/" aria-current`)
		got := f.do(http.MethodGet, "/json", "X-Forwarded-Context", c.header).Header().Get("Location")
		assert.Equal(t, c.json, got, "%+v", c)
	}
}

// The master links to the worker's own port, where no proxy removes the prefix from the links that follow.
func TestConfiguredPrefixIsOptional(t *testing.T) {
	f := newFixture(t)
	f.opts.ProxyBase = "/w"
	assert.Equal(t, http.StatusOK, f.get("/w/static/console.css").Code, "status")
}

func TestRelativeLinksAtAnyDepth(t *testing.T) {
	mustContain(t, newFixture(t).get("/no/such/page").Body.String(), `href="../../static/console.css`)
}
