package master_test

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

// To a new leader, a paused driver is a port on which the kernel accepts connections that no process reads. With
// authentication, such a connection never gets past its handshake.
func TestPausedDriverIsShownAsSilentAndKept(t *testing.T) {
	t.Parallel()
	const appTimeout = 2 * time.Second
	c := start(t, 1, harness.WithSecret("a secret of some length"), shortFailover, func(cfg *config.Config) {
		cfg.Deploy.AppTimeout = appTimeout
		cfg.Security.AuthTimeout = appTimeout / 20
	})
	a := c.readyApp(sparkmsg.WireB, 1)
	id := a.ID()
	c.leader().Stop()
	a.Close()
	port, err := net.Listen("tcp", a.Address().String())
	require.NoError(t, err)
	defer port.Close()
	c.StartAll()
	l := c.leader()
	app := func() adminapi.App {
		var response adminapi.AppResponse
		l.getJSON(t, "/v1/app?id="+id, &response)
		return response.App
	}

	time.Sleep(appTimeout * 3 / 2)
	eventually.NoError(t, "the driver to be silent", func() error {
		got := app()
		require.True(t, got.Active, "the application is %s: %s", got.State, got.EndReason)
		if got.Attention != adminapi.AttentionSilent || !strings.Contains(got.WhyWaiting, "is kept") {
			return fmt.Errorf("%+v", got.Wait)
		}
		return nil
	})
	for path, want := range map[string]string{
		"/":                 "is silent",
		"/apps/":            "has been silent for",
		"/app/?appId=" + id: "Its driver is silent",
		"/v1/status":        adminapi.ProblemSilentApps,
	} {
		eventually.True(t, path+" to show: "+want, func() bool {
			_, page := l.get(path)
			return strings.Contains(page, want)
		})
	}

	require.NoError(t, port.Close())
	eventually.True(t, "the application to end with its driver", func() bool { return !app().Active })
}
