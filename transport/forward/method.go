package forward

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

// responseMargin is how long a connection outlasts Method.Timeout, so that a handler's timeout can still be reported.
const responseMargin = time.Second

// ErrNotLeader means that a request has not reached a leader, so nothing was done and it may be repeated. A handler
// returns it if its master no longer leads.
var ErrNotLeader = errors.New("no leader accepted the request")

// A Method is one kind of request. Request and Response travel as JSON.
type Method[Request, Response any] struct {
	// Name selects the handler on the leader.
	Name string
	// Timeout bounds the handler.
	Timeout time.Duration
	// MaxBytes bounds the encoded request and the encoded response.
	MaxBytes int64
}

// reply is the encoded form of a handler's results.
type reply[Response any] struct {
	Response  Response
	NotLeader bool   `json:",omitempty"`
	Error     string `json:",omitempty"`
}

// Call has the leader serve one request of the client at "ip:port". Of a handler's errors, only ErrNotLeader keeps its
// identity; details that the caller needs belong in the Response.
func (m Method[Request, Response]) Call(
	ctx context.Context, dial Dialer, client string, req Request,
) (Response, error) {
	var none Response
	c := dial(ctx, client)
	if c == nil {
		return none, ErrNotLeader
	}
	defer c.Close()
	stop := context.AfterFunc(ctx, func() { _ = c.Close() }) // interrupts exchange, which reports the failure
	defer stop()

	out, err := m.exchange(c, req)
	switch {
	case err != nil:
		return none, fmt.Errorf("forward the request to the leader: %w", err)
	case out.NotLeader:
		return none, ErrNotLeader
	case out.Error != "":
		return none, errors.New(out.Error)
	}
	return out.Response, nil
}

func (m Method[Request, Response]) exchange(c net.Conn, req Request) (reply[Response], error) {
	var out reply[Response]
	if err := m.setDeadline(c); err != nil {
		return out, err
	}
	if _, err := io.WriteString(c, m.Name+"\n"); err != nil {
		return out, err
	}
	if err := encode(c, req); err != nil {
		return out, err
	}
	err := m.decode(c, &out)
	return out, err
}

func (m Method[Request, Response]) setDeadline(c net.Conn) error {
	return c.SetDeadline(time.Now().Add(m.Timeout + responseMargin))
}

func (m Method[Request, Response]) decode(r io.Reader, v any) error {
	return json.NewDecoder(io.LimitReader(r, m.MaxBytes)).Decode(v)
}

func encode(w io.Writer, v any) error {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false) // escapes would take up to six times the space
	return encoder.Encode(v)
}

// Origin tells where a forwarded request came from.
type Origin struct {
	// Client is the address of the client, as the standby saw it.
	Client net.Addr
	// Standby is the address of the master that forwarded the request.
	Standby net.Addr
}

// A Handler serves the requests of one Method.
type Handler struct {
	name  string
	serve func(ctx context.Context, c net.Conn, request io.Reader, from Origin) error
}

// Handler returns a Handler that calls fn for each request. fn must not forward the request again.
func (m Method[Request, Response]) Handler(fn func(context.Context, Origin, Request) (Response, error)) Handler {
	serve := func(ctx context.Context, c net.Conn, request io.Reader, from Origin) error {
		if err := m.setDeadline(c); err != nil {
			return err
		}
		var req Request
		if err := m.decode(request, &req); err != nil {
			return fmt.Errorf("read the %s request: %w", m.Name, err)
		}

		ctx, cancel := context.WithTimeout(ctx, m.Timeout)
		defer cancel()
		response, err := fn(ctx, from, req)
		if err != nil {
			return encode(c, reply[Response]{NotLeader: errors.Is(err, ErrNotLeader), Error: err.Error()})
		}
		return encode(c, reply[Response]{Response: response})
	}
	return Handler{name: m.Name, serve: serve}
}

// Serve reads one request of the given client from an accepted connection and responds to it with the matching handler.
// It returns an error if no response was sent.
func Serve(ctx context.Context, c net.Conn, client net.Addr, handlers ...Handler) error {
	r := bufio.NewReader(c)
	line, err := r.ReadSlice('\n') // bounded by the buffer
	if err != nil {
		return fmt.Errorf("read the method's name: %w", err)
	}
	name := strings.TrimSuffix(string(line), "\n")
	for _, h := range handlers {
		if h.name == name {
			return h.serve(ctx, c, r, Origin{Client: client, Standby: c.RemoteAddr()})
		}
	}
	return fmt.Errorf("unknown method %.40q", name)
}
