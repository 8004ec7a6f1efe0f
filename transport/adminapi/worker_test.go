package adminapi

import (
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOnHost(t *testing.T) {
	w := Worker{Host: "192.0.2.1", HostName: "w1.example.com"}
	for name, want := range map[string]bool{
		"192.0.2.1": true, "W1": true, "w1.example.com": true, "192": false, "w1.example": false, "w": false, "": false,
	} {
		assert.Equal(t, want, w.OnHost(name), "%q", name)
	}
	w = Worker{Host: "[2001:db8:0:0:0:0:0:1]"} // as Java writes it
	assert.True(t, w.OnHost("2001:db8::1"))
	assert.False(t, w.OnHost("2001:db8::2"))
}

func TestEventsOfAnAddressOmitLongerAddresses(t *testing.T) {
	events := []Event{{Subject: "worker-0-192.0.2.1-7078"}, {Subject: "192.0.2.1"}, {Subject: "192.0.2.12"}}
	page, err := SelectEvents(events, url.Values{"subject": {"192.0.2.1"}}, time.Now())
	require.NoError(t, err)
	assert.Equal(t, 2, page.Total)
}

func TestEventsOfAHostNamedLikeTheStartOfEveryID(t *testing.T) {
	const meant = "worker-20270103120000-worker-2-7078"
	events := []Event{
		{Subject: meant}, {Subject: "worker-20270103120000-worker-1-7078"},
		{Subject: "worker-20270103120000-worker-21-7078"},
	}
	page, err := SelectEvents(events, url.Values{"subject": {"worker-2"}}, time.Now())
	require.NoError(t, err)
	assert.Equal(t, []*Event{{Subject: meant}}, page.Rows)
}
