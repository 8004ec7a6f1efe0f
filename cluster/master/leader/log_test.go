package leader

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// The worker still gets the full URL.
func TestLogRedactsJarURL(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	const jar = "https://me:s3cret@host/a.jar?sig=s3cret"
	w.submitted(func(d *sparkmsg.DriverDescription) { d.JarURL = jar })
	log := w.log.String()
	assert.NotContains(t, log, "s3cret")
	assert.Contains(t, log, "jar=https://...@host/a.jar?...")
	l := fw.driverLaunches()
	require.Len(t, l, 1, "launches")
	assert.Equal(t, jar, l[0].DriverDesc.JarURL)
}

// Spark's worker quotes the jar's URL in the exception that it reports.
func TestReportedExceptionIsRedacted(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted()
	raw, err := sparkmsg.Encode(&sparkmsg.DriverStateChanged{DriverID: id, State: sparkmsg.DriverError,
		Exception: &sparkmsg.Exception{Message: "401 for URL: https://me:s3cret@host/a.jar"}}, sparkmsg.WireE)
	require.NoError(t, err)
	m, err := sparkmsg.Decode(raw)
	require.NoError(t, err)
	fw.send(m.Msg)
	client := w.conn(sparkmsg.Address{Host: "client", Port: 1})
	client.versions = wireE
	sent, err := w.status(id, client).Exception.MarshalPayload()
	require.NoError(t, err)
	for _, text := range []string{w.wantDriver(id, fsm.DriverStateError).Exception, string(sent)} {
		assert.NotContains(t, text, "s3cret")
		assert.Contains(t, text, "@host/a.jar")
	}
}
