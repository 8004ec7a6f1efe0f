package master_test

import (
	"bytes"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

// requestFrame returns a frame with a message for the master.
func requestFrame(kind frame.Type, content []byte) []byte {
	body := frame.AppendRequest(nil, frame.Request{Endpoint: "Master", Content: content})
	return frame.Append(nil, frame.Frame{Type: kind, RequestID: 7, Body: body})
}

func TestRefusalsAppearInEventsAndStatus(t *testing.T) {
	t.Parallel()
	l := start(t, 1).leader()
	encode := func(msg sparkmsg.Message) []byte {
		b, err := sparkmsg.Encode(msg, sparkmsg.WireE)
		require.NoError(t, err)
		return b
	}
	worker := &sparkmsg.RegisterWorker{ID: "w", Host: "h", Port: 1, Cores: -1,
		Worker: sparkmsg.EndpointRef{Name: "Worker", Address: &sparkmsg.Address{Host: "h", Port: 1}}}
	for reason, input := range map[string][]byte{
		"exceeds the limit": requestFrame(frame.OneWayMessage, make([]byte, 2<<20)),
		"decode message":    requestFrame(frame.OneWayMessage, []byte("not a Java stream")),
		"not support":       requestFrame(frame.OneWayMessage, encode(&sparkmsg.MasterInStandby{})),
		"invalid offer":     requestFrame(frame.OneWayMessage, encode(worker)),
		"length 0":          make([]byte, 9),
		"TLS":               {0x16, 3, 1},
	} {
		host := harness.NewHost(t)
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(host)}}
		nc, err := dialer.Dial("tcp", l.String())
		require.NoError(t, err)
		t.Cleanup(func() { _ = nc.Close() })
		_, err = nc.Write(input)
		assert.NoError(t, err, reason)
		eventually.True(t, "an event and a status entry for "+reason, func() bool {
			var events adminapi.EventsResponse
			var status adminapi.Status
			l.getJSON(t, "/v1/events", &events)
			l.getJSON(t, "/v1/status", &status)
			return slices.ContainsFunc(events.Events, func(e adminapi.Event) bool {
				return e.Kind == "refused" && e.Subject == host && strings.Contains(e.Message, reason)
			}) && slices.ContainsFunc(status.Refusals, func(r adminapi.Refusal) bool {
				return r.Source == host && strings.Contains(r.Reason, reason)
			})
		})
	}
}

func TestUndeliveredRequestsGetTheReason(t *testing.T) {
	t.Parallel()
	nc, err := net.Dial("tcp", start(t, 1).leader().String())
	require.NoError(t, err)
	defer nc.Close()
	check, err := sparkmsg.Encode(&sparkmsg.CheckExistence{Name: "Master"}, sparkmsg.WireE)
	require.NoError(t, err)
	verify := frame.Append(nil, frame.Frame{Type: frame.RPCRequest, RequestID: 1,
		Body: frame.AppendRequest(nil, frame.Request{Endpoint: "endpoint-verifier", Content: check})})
	large := append([]byte("org.apache.spark.deploy.DeployMessages$RegisterApplication"), make([]byte, 8<<20)...)
	foreign, err := sparkmsg.Encode(&sparkmsg.RegisterWorker{ID: "w", Worker: sparkmsg.EndpointRef{Name: "Worker"}},
		sparkmsg.WireE)
	require.NoError(t, err)
	const class = "DeployMessages$RegisterWorker"
	foreign[bytes.Index(foreign, []byte(class))+len(class)]++ // another serialVersionUID
	frames := frame.NewReader(nc)
	for _, step := range []struct {
		send []byte
		kind frame.Type
		text string
	}{
		{verify, frame.RPCResponse, "Boolean"},
		{requestFrame(frame.OneWayMessage, large), frame.OneWayMessage, "registration refused: too large"},
		{requestFrame(frame.RPCRequest, large), frame.RPCFailure, "exceeds the limit of 1048576"},
		{requestFrame(frame.OneWayMessage, foreign), frame.OneWayMessage, "unsupported Spark release"},
		{verify, frame.RPCResponse, "Boolean"},
	} {
		_, writeErr := nc.Write(step.send)
		err := errors.Join(writeErr, nc.SetReadDeadline(time.Now().Add(eventually.Timeout)))
		f, readErr := frames.Next()
		require.NoError(t, err)
		require.NoError(t, readErr)
		require.Equal(t, step.kind, f.Type)
		require.Contains(t, string(f.Body), step.text)
	}
}
