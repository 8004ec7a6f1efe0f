package webauth

import "testing"

func TestClientKey(t *testing.T) {
	for ip, want := range map[string]string{
		"::ffff:10.0.0.1": "10.0.0.1", "10.0.0.1": "10.0.0.1", "2001:db8:1:2:3::4": "2001:db8:1:2::/64",
		"fe80::1%eth0": "fe80::/64", "odd": "odd",
	} {
		if got := clientKey(ip); got != want {
			t.Errorf("%s: %s", ip, got)
		}
	}
}
