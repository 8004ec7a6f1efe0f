package limit

import (
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Serve calls serve on a new goroutine for each connection until ln is closed, and then waits for those calls.
func Serve(ln net.Listener, log hclog.Logger, serve func(net.Conn)) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		conn, err := ln.Accept()
		switch {
		case err == nil:
			wg.Go(func() { serve(conn) })
		case errors.Is(err, net.ErrClosed):
			return
		default: // Most likely out of file descriptors; wait for some to be closed.
			log.Error("accept failed", "error", err)
			time.Sleep(100 * time.Millisecond)
		}
	}
}
