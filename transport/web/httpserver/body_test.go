package httpserver

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
)

func TestBodiesAreLimitedUnlessAllowed(t *testing.T) {
	readAll := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/large" {
			AllowBody(r, 2*MaxBodyBytes)
		}
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		}
	})
	s := Start(must(Listen(t.Context(), "test", "127.0.0.1", 0, 0)), readAll, Config{Log: hclog.NewNullLogger()})
	defer shutdown(t, s)
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for path, limit := range map[string]int{"/": MaxBodyBytes, "/large": 2 * MaxBodyBytes} {
		for size, want := range map[int]int{limit: http.StatusOK, limit + 1: http.StatusRequestEntityTooLarge} {
			chunked := io.MultiReader(strings.NewReader(strings.Repeat("x", size)))
			resp := must(client.Post("http://"+s.Addr().String()+path, "text/plain", chunked))
			resp.Body.Close()
			assert.Equal(t, want, resp.StatusCode, "%d bytes to %s", size, path)
		}
	}
}
