package portmux

import (
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// Monitoring tools may poll the cluster port as if it were a web port. Their requests must leak nothing.
func TestS14_HTTPRequestsLeakNothing(t *testing.T) {
	m, got, logs := start(t)
	const total, callers = 2000, 8
	goroutines := runtime.NumGoroutine()
	ask := func() error {
		c, err := net.DialTimeout("tcp", m.Addr().String(), 20*time.Second)
		if err != nil {
			return err
		}
		defer c.Close()
		if err := c.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
			return err
		}
		if _, err := io.WriteString(c, "GET /v1/submissions/status/driver-1 HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
			return err
		}
		answer, err := io.ReadAll(c)
		if err == nil && !strings.HasPrefix(string(answer), "HTTP/1.1 400 ") {
			err = fmt.Errorf("unexpected response %q", answer)
		}
		return err
	}
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			for range total / callers {
				if !assert.NoError(t, ask()) {
					return
				}
			}
		})
	}
	wg.Wait()
	eventually(t, "all connections and goroutines to be released", func() bool {
		return m.openConns() == 0 && m.unidentified.Len() == 0 && runtime.NumGoroutine() <= goroutines
	})
	assert.LessOrEqual(t, strings.Count(logs.String(), "\n"), 20, "log lines")
	if len(got) != 0 {
		t.Errorf("unexpected handler call: %v", <-got)
	}
}
