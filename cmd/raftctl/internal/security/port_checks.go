package security

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// maxResponseBytes is how much of an HTTP response is examined.
const maxResponseBytes = 4 << 10

// anyServer accepts every certificate, as an intruder would. A port check sends no secret.
func anyServer() *tls.Config { return &tls.Config{InsecureSkipVerify: true} }

// checkSparkRPC asks whether an endpoint exists. Spark's TLS does not authenticate clients, so it tries that too.
func checkSparkRPC(ctx context.Context, address string) (result, detail string) {
	result, detail = askWithoutSecret(ctx, address, new(net.Dialer).DialContext)
	if result == unchecked {
		overTLS, why := askWithoutSecret(ctx, address, (&tls.Dialer{Config: anyServer()}).DialContext)
		if overTLS != unchecked {
			return overTLS, why + " over TLS"
		}
	}
	return result, detail
}

func askWithoutSecret(
	ctx context.Context, address string, dial func(ctx context.Context, network, address string) (net.Conn, error),
) (result, detail string) {
	conn, err := dial(ctx, "tcp", address)
	if err != nil {
		return unchecked, ctl.Reason(err)
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	// One wire version per Scala version: a JVM fails a request that was serialized for the other.
	for _, version := range []sparkmsg.WireVersion{sparkmsg.WireE, sparkmsg.WireB} {
		response, err := checkExistence(conn, version)
		switch {
		case err != nil && ctx.Err() != nil:
			return unchecked, ctl.Reason(ctx.Err())
		case err != nil:
			return unchecked, "no response: " + ctl.Reason(err)
		case response.Type == frame.RPCResponse:
			return open, "accepts requests"
		case errors.Is(sparkauth.Rejection(response), sparkauth.ErrSecretRequired):
			return closed, "requires the secret"
		}
	}
	return unchecked, "unexpected response"
}

// checkExistence sends the request without a sender address, so that the peer associates no process with it.
func checkExistence(conn net.Conn, version sparkmsg.WireVersion) (frame.Frame, error) {
	content, err := sparkmsg.Encode(&sparkmsg.CheckExistence{Name: sparkrpc.VerifierEndpoint}, version)
	if err != nil {
		return frame.Frame{}, err
	}
	body := frame.AppendRequest(nil, frame.Request{Endpoint: sparkrpc.VerifierEndpoint, Content: content})
	request := frame.Append(nil, frame.Frame{Type: frame.RPCRequest, RequestID: sparkauth.CheckRequestID, Body: body})
	if _, err := conn.Write(request); err != nil {
		return frame.Frame{}, err
	}
	return frame.NewReader(conn).Next()
}

// checkRaft starts the handshake between masters. Any other refusal than that of authentication depends only on names
// and IDs, which an intruder can copy.
func checkRaft(ctx context.Context, address string) (result, detail string) {
	_, err := raftnet.Network{}.Probe(ctx, address, raftnet.Hello{Address: "raftctl security check"})
	switch {
	case errors.Is(err, raftnet.ErrAuthentication):
		return closed, "requires a master's credentials"
	case err == nil || raftnet.CodeOf(err) != "":
		return open, "accepts unauthenticated masters"
	}
	return unchecked, ctl.Reason(err)
}

// checkREST makes two incomplete requests, to which any master responds at once and in the protocol. A gateway that
// serves only the status of drivers counts as closed, because that takes a setting with no other purpose.
func checkREST(ctx context.Context, baseURL string) (result, detail string) {
	try := func(path string) (result, detail string) {
		return checkHTTP(ctx, baseURL, "/v1/submissions/"+path, "accepts submissions", "a credential",
			func(_ int, body []byte) bool { return bytes.Contains(body, []byte("serverSparkVersion")) })
	}
	result, detail = try("security-check")
	if result != closed {
		return result, detail
	}
	if status, _ := try("status/"); status == open {
		return closed, "shows only the status of drivers (spark.raftmaster.rest.openStatus)"
	}
	return closed, detail
}

// checkWeb requests the state of a master or worker. No setting protects that and leaves changes unprotected.
func checkWeb(ctx context.Context, baseURL string) (result, detail string) {
	return checkHTTP(ctx, baseURL, "/json/", "serves its pages", "a token", func(status int, body []byte) bool {
		// A master reports that it has not loaded the state only after it has admitted the caller.
		return status == http.StatusOK || bytes.Contains(body, []byte(adminapi.CodeNoLeader))
	})
}

// checkHTTP sends a GET request, following redirects. served reports whether a response is the real content.
func checkHTTP(
	ctx context.Context, baseURL, path, exposure, credential string, served func(status int, body []byte) bool,
) (result, detail string) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimRight(baseURL, "/")+path, nil)
	if err != nil {
		return unchecked, ctl.Reason(err)
	}
	// The alert for a missing certificate can be lost to a connection reset, so note the server's request instead.
	var certificateRequested atomic.Bool
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: anyServer()}
	transport.TLSClientConfig.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		certificateRequested.Store(true)
		return &tls.Certificate{}, nil
	}
	resp, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		if certificateRequested.Load() && ctx.Err() == nil {
			return closed, "requires a client certificate"
		}
		return unchecked, ctl.Reason(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes)) // a partial body is enough
	switch {
	case resp.StatusCode == http.StatusUnauthorized, resp.StatusCode == http.StatusForbidden:
		if resp.TLS == nil {
			return closed, "requires " + credential + ", but is not encrypted"
		}
		return closed, "requires " + credential
	case served(resp.StatusCode, body):
		return open, exposure
	}
	return unchecked, "unexpected HTTP status " + resp.Status
}
