package submit

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"raftmaster/transport/hosts"
	"raftmaster/transport/spark/frame"
)

// maxMasters bounds a list of masters. Raft clusters usually have three or five.
const maxMasters = 64

var defaultPorts = map[Gateway]int{GatewayRPC: 7077, GatewayREST: 6066}

// ParseMasters parses a list such as spark://HOST:PORT,HOST:PORT into HOST:PORT entries. For REST it also accepts
// http:// and https:// URLs, and returns their scheme. The error is an *InvalidError.
func ParseMasters(g Gateway, list string) (scheme string, masters []string, err error) {
	fail := func(format string, args ...any) (string, []string, error) {
		return "", nil, invalidf("invalid masters %.200q: %s", list, fmt.Sprintf(format, args...))
	}
	scheme = "http"
	for i, entry := range strings.Split(list, ",") {
		entry = strings.TrimRight(strings.TrimSpace(entry), "/")
		if entry == "" {
			continue
		}
		if s, rest, ok := strings.Cut(entry, "://"); ok {
			if s != "spark" {
				switch {
				case s != "http" && s != "https":
					return fail("%.20s:// is not a Standalone master; use spark://HOST:PORT", s)
				case g != GatewayREST:
					return fail("the RPC gateway is the cluster port, spark://HOST:7077; "+
						"for %s:// use the REST gateway", s)
				case i > 0 && s != scheme:
					return fail("http and https are mixed")
				}
				scheme = s
			}
			entry, _, _ = strings.Cut(rest, "/")
		}
		addr, ok := parseHostPort(entry, defaultPorts[g])
		if !ok {
			return fail("%.200q is not HOST:PORT", entry)
		}
		masters = append(masters, addr.String())
	}
	if len(masters) == 0 || len(masters) > maxMasters {
		return fail("expected 1 to %d masters as spark://HOST:PORT,HOST:PORT", maxMasters)
	}
	return scheme, masters, nil
}

// FormatMasters is the inverse of ParseMasters.
func FormatMasters(g Gateway, scheme string, masters []string) string {
	if g == GatewayREST {
		return scheme + "://" + strings.Join(masters, ","+scheme+"://")
	}
	return sparkURL(masters)
}

func sparkURL(masters []string) string { return "spark://" + strings.Join(masters, ",") }

// parseHostPort parses HOST:PORT, or HOST if defaultPort is not 0. An IPv6 address must be in brackets.
func parseHostPort(s string, defaultPort int) (frame.Address, bool) {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		host, port, _ = net.SplitHostPort(s + ":" + strconv.Itoa(defaultPort)) // An error leaves host empty.
	}
	n, err := strconv.ParseUint(port, 10, 16)
	validPort := err == nil && n > 0
	validHost := host != "" && !strings.ContainsAny(host, " /@?#")
	return frame.Address{Host: hosts.Bracketed(host), Port: int32(n)}, validPort && validHost
}
