package submit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"slices"
	"time"

	"raftmaster/transport/resolve"
	"raftmaster/transport/wait"
)

const (
	portCheckTimeout  = 2 * time.Second
	maxPortCheckBytes = 1 << 10
)

var errHTTPPort = errors.New(
	"this port speaks HTTP, so it is a web UI or REST port; the RPC gateway is the cluster port, 7077 by default")

// clusterPortHint matches the text with which raftmaster's cluster port responds to HTTP (transport/portmux).
var clusterPortHint = regexp.MustCompile(
	`This is the cluster port of a Spark master \(RPC\)(?:; the web UI is at (https?://[^\s/,]+))?`)

// peekHTTP sends an HTTP request to any port and returns the start of the response, or nil. Spark's RPC port takes it
// for an invalid frame and closes the connection.
func peekHTTP(ctx context.Context, address string) []byte {
	ctx, cancel := context.WithTimeout(ctx, portCheckTimeout)
	defer cancel()
	conn, err := resolve.Dialer{}.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() }) // This also runs on return.
	if _, err := fmt.Fprintf(conn, "GET /json/ HTTP/1.0\r\nHost: %s\r\n\r\n", address); err != nil {
		return nil
	}
	head, _ := io.ReadAll(io.LimitReader(conn, maxPortCheckBytes)) // A partial response is enough.
	return head
}

// checkNotHTTP returns a *GatewayError if address is an HTTP server rather than a cluster port.
func checkNotHTTP(ctx context.Context, address string) error {
	head := peekHTTP(ctx, address)
	if clusterPortHint.Match(head) || !bytes.HasPrefix(head, []byte("HTTP/")) {
		return nil
	}
	return &GatewayError{address, errHTTPPort}
}

// explainIfHTTP returns the result of checkNotHTTP if that explains err, and otherwise err.
func explainIfHTTP(ctx context.Context, address string, err error) error {
	if httpErr := checkNotHTTP(ctx, address); httpErr != nil {
		return httpErr
	}
	return err
}

// parseClusterPortHint reports whether text is the response of raftmaster's cluster port to HTTP, and returns the web
// UI that it names, if any.
func parseClusterPortHint(text []byte) (webURL string, ok bool) {
	m := clusterPortHint.FindSubmatch(text)
	if m == nil {
		return "", false
	}
	if bytes.ContainsRune(m[1], '@') {
		return "", true
	}
	return string(m[1]), true
}

// DiscoverWebUIs returns the web UI URLs that the given cluster ports name, within 2 s. Spark's masters name none. The
// list ends with the same URLs at the queried hosts, which may be the only reachable ones. The responses are not
// authenticated, so no secret may be sent to these URLs.
func DiscoverWebUIs(ctx context.Context, masters []string) (urls []string) {
	candidates := make([]string, 2*len(masters))
	wait.Each(masters, func(i int, master string) {
		named, _ := parseClusterPortHint(peekHTTP(ctx, master))
		if u, err := url.Parse(named); err == nil {
			candidates[i] = named
			if addr, ok := parseHostPort(master, 0); ok && u.Port() != "" {
				candidates[len(masters)+i] = u.Scheme + "://" + addr.Host + ":" + u.Port()
			}
		}
	})
	for _, u := range candidates {
		if u != "" && !slices.Contains(urls, u) {
			urls = append(urls, u)
		}
	}
	return urls
}
