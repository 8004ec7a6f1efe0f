package httpserver

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSecondPortAndRedirect(t *testing.T) {
	// The ports are below the range of outgoing connections, on an address that no other test uses.
	const host = "127.0.84.80"
	for _, c := range []struct {
		secure *int
		want   int
	}{{nil, 18480}, {new(18443), 18443}} {
		ln, redirect, err := ListenUI(t.Context(), "UI",
			UIAddress{Host: host, Port: 18080, MaxRetries: 16, SecondPort: true, SecurePort: c.secure})
		require.NoError(t, err)
		s := Start(ln, http.NotFoundHandler(), Config{Redirect: redirect, Log: hclog.NewNullLogger()})
		assert.GreaterOrEqual(t, s.Port(), c.want)
		assert.LessOrEqual(t, s.Port(), c.want+16)
		req, err := http.NewRequest(http.MethodPost, "http://"+redirect.Addr().String()+"/a%2Fb/?c=d", nil)
		require.NoError(t, err)
		req.Host = "[::1]:8080"
		resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
		require.NoError(t, err)
		resp.Body.Close()
		want := fmt.Sprintf("https://[::1]:%d/a%%2Fb/?c=d", s.Port())
		got := resp.Header.Get("Location")
		assert.Equal(t, http.StatusFound, resp.StatusCode)
		assert.Equal(t, want, got)
		assert.NoError(t, s.Shutdown(context.Background()))
		_, err = redirect.Accept()
		assert.ErrorIs(t, err, net.ErrClosed, "the first port after Shutdown")
	}
}
