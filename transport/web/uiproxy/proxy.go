package uiproxy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path"
	"regexp"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/transport/web/httpserver"
	"raftmaster/transport/web/logmask"
	"raftmaster/transport/web/webauth"
)

const (
	// pageTimeout limits a whole response.
	pageTimeout = time.Minute
	// maxBody limits a request body. The forms of Spark's pages send a few bytes.
	maxBody = 1 << 20
)

// harmlessHeader matches the request headers that carry no credential. A proxy in front may add a token under any name.
var harmlessHeader = regexp.MustCompile(
	`^(Accept(-.+)?|Content-Type|If-.+|Range|Cache-Control|User-Agent|Origin|Referer|Sec-Fetch-.+|(Sec-)?Purpose)$`)

// Options configure a Proxy. The functions, Client and Log are required.
type Options struct {
	// Lookup returns a live worker or an unfinished application.
	Lookup func(id string) (Peer, bool)
	Client *Client
	// Root returns the path prefix of these pages at a proxy in front, or "".
	Root func(*http.Request) string
	// Secured means that callers present credentials to the master. The pages of peers are then confined to their own
	// paths, and get no cookie or token, valid or not: forwarding only invalid ones would reveal to a peer which guess
	// was right.
	Secured bool
	// Challenge, if set, is sent as WWW-Authenticate when a peer responds with 401 to a caller without a credential.
	Challenge string
	// WriteError sends an error page.
	WriteError func(w http.ResponseWriter, r *http.Request, status int, title, text string)
	Log        hclog.Logger
}

// Proxy is the handler of /proxy/. It is safe for concurrent use.
type Proxy struct {
	opts  Options
	proxy *httputil.ReverseProxy
}

type targetKey struct{}

// proxyTarget is the destination of one request.
type proxyTarget struct {
	peer Peer
	// authenticated is the result of the function of that name.
	authenticated bool
	// prefix is the peer's path on this master, "/proxy/<id>". rest is the escaped path at the peer.
	prefix, rest string
	// request is the caller's, and ownHeaders are the master's response headers. An error page needs both.
	request    *http.Request
	ownHeaders http.Header
	mask       logmask.Mask
}

// New returns a Proxy.
func New(opts Options) *Proxy {
	p := &Proxy{opts: opts}
	p.proxy = &httputil.ReverseProxy{
		Rewrite:        p.rewrite,
		ModifyResponse: p.rewriteResponse,
		ErrorHandler:   p.handleError,
		ErrorLog:       opts.Log.StandardLogger(&hclog.StandardLoggerOptions{InferLevels: true}),
		Transport:      transport{opts.Client},
	}
	return p
}

// transport implements http.RoundTripper for the requests of a Proxy.
type transport struct{ *Client }

func (c transport) RoundTrip(r *http.Request) (*http.Response, error) {
	t := r.Context().Value(targetKey{}).(*proxyTarget)
	return c.send(r.Clone(r.Context()), t.peer, t.authenticated)
}

// ServeHTTP serves /proxy/<id> and the paths under it. Headers already set on w are sent with error pages only.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// A service worker would answer for the peer's pages without their content security policy.
	if r.Header.Get("Service-Worker") != "" || r.Header.Get("Sec-Fetch-Dest") == "serviceworker" {
		p.opts.WriteError(w, r, http.StatusForbidden, "Not forwarded", "Proxied pages cannot have service workers.")
		return
	}
	id, rest := splitPath(r)
	target, err := p.target(p.opts.Root(r), id, rest)
	if err != nil {
		p.opts.WriteError(w, r, http.StatusNotFound, "Page not found", "Cannot forward the request: "+err.Error()+".")
		return
	}
	if rest == "" {
		w.Header().Set("Location", target.prefix+"/")
		w.WriteHeader(http.StatusMovedPermanently)
		return
	}
	// An anonymous request is sent without the master's credentials, so that it opens no page that the peer has closed.
	target.authenticated = webauth.Authenticated(r)
	target.mask = p.opts.Client.mask()
	// This fails only on a closed connection, where the next write fails too, or on a test's recorder.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(pageTimeout))
	ctx, cancel := context.WithTimeout(context.WithValue(r.Context(), targetKey{}, target), pageTimeout)
	defer cancel()
	target.request = r
	// The peer's pages get the peer's headers only.
	target.ownHeaders = w.Header().Clone()
	clear(w.Header())
	r = r.WithContext(ctx)
	httpserver.AllowBody(r, maxBody)
	p.proxy.ServeHTTP(w, r)
}

// target looks up the registered address of a peer.
func (p *Proxy) target(root, id, rest string) (*proxyTarget, error) {
	name, err := url.PathUnescape(id)
	peer, ok := p.opts.Lookup(name)
	if err != nil || !ok {
		return nil, fmt.Errorf("no live worker or running application has the ID %q", name)
	}
	if _, _, err := peer.base(); err != nil {
		return nil, fmt.Errorf("%s has not registered a usable web UI address", name)
	}
	return &proxyTarget{peer: peer, prefix: root + "/proxy/" + url.PathEscape(name), rest: rest}, nil
}

// rewrite builds the request to the peer.
func (p *Proxy) rewrite(pr *httputil.ProxyRequest) {
	t := pr.In.Context().Value(targetKey{}).(*proxyTarget)
	out := pr.Out
	if decoded, err := url.PathUnescape(t.rest); err == nil {
		out.URL.Path = decoded
		out.URL.RawPath = t.rest
	}
	if p.opts.Secured {
		maps.DeleteFunc(out.Header, func(name string, _ []string) bool { return !harmlessHeader.MatchString(name) })
	}
	if strings.Contains(strings.Join(out.Header["Cookie"], ";"), webauth.SignInCookie) {
		out.Header.Del("Cookie") // A secured master has set it under the same host name, such as localhost.
	}
	pr.SetXForwarded()
	out.Header.Set("X-Forwarded-Context", t.prefix) // Spark's pages prefix their links with this
	out.Header.Del("Upgrade")                       // an upgraded connection would escape the limits
	if !t.mask.Empty() || t.isWorkerPage() {
		// Secrets and links can be found only in a whole, uncompressed response.
		out.Header.Del("Range")
		out.Header.Del("Accept-Encoding")
	}
}

// rewriteResponse confines the peer to its own path. Clear-Site-Data would clear the master's data, and a password
// prompt would send that password to the master.
func (p *Proxy) rewriteResponse(resp *http.Response) error {
	t := resp.Request.Context().Value(targetKey{}).(*proxyTarget)
	if p.opts.Secured {
		resp.Header.Del("WWW-Authenticate")
		resp.Header.Del("Set-Cookie")
	}
	if resp.StatusCode == http.StatusUnauthorized && !t.authenticated && p.opts.Challenge != "" {
		resp.Header.Set("WWW-Authenticate", p.opts.Challenge)
	}
	resp.Header.Del("Clear-Site-Data")
	if location := resp.Header.Get("Location"); location != "" {
		t.rewriteLocation(resp, location)
	}
	if p.opts.Secured {
		t.confine(resp)
	}
	if err := t.relinkAssets(resp); err != nil {
		return err
	}
	return p.maskResponse(resp, t)
}

// confine keeps the scripts of a peer's page, which has the master's origin, away from the master's pages and from
// those of other peers (ADR 0047).
func (t *proxyTarget) confine(resp *http.Response) {
	// A source with a path needs a host, and the one that the browser uses is unknown here. The sandbox blocks popups.
	own := "*:*" + t.prefix + "/"
	resp.Header.Add("Content-Security-Policy", "connect-src "+own+"; form-action "+own+"; frame-src 'none'; "+
		"object-src 'none'; worker-src 'none'; "+
		"sandbox allow-same-origin allow-scripts allow-forms allow-modals allow-downloads")
	resp.Header.Del("Cross-Origin-Opener-Policy") // the master's pages have one, so they are in another window group
	// The paths of a policy do not apply after a redirect. A window follows Refresh, but a script's request does not.
	to := resp.Header.Get("Location")
	decoded, err := url.PathUnescape(to)
	confined := err == nil && strings.HasPrefix(to, t.prefix+"/") && !strings.Contains(decoded, "/..")
	if resp.Header["Location"] != nil && !confined {
		resp.StatusCode = http.StatusOK
		resp.Header.Del("Location")
		resp.Header.Set("Refresh", "0; url="+to)
	}
}

// rewriteLocation routes the peer's redirects back through this master.
func (t *proxyTarget) rewriteLocation(resp *http.Response, location string) {
	u, err := url.Parse(location)
	if err != nil {
		resp.Header.Del("Location")
		return
	}
	if u.Host != "" && !sameSite(u, resp.Request) {
		return // another site
	}
	if u.Host == "" && !strings.HasPrefix(u.Path, "/") {
		return // a relative path stays valid
	}
	to := t.prefix + u.EscapedPath()
	if u.Path == "" {
		to += "/"
	}
	if u.RawQuery != "" {
		to += "?" + u.RawQuery
	}
	if u.Fragment != "" {
		to += "#" + u.EscapedFragment()
	}
	resp.Header.Set("Location", to)
}

// sameSite reports whether u, which may lack a scheme, names the server that a request was sent to.
func sameSite(u *url.URL, sent *http.Request) bool {
	host := sent.Host
	if host == "" {
		host = sent.URL.Host
	}
	return u.Host == host && (u.Scheme == "" || u.Scheme == sent.URL.Scheme)
}

func (p *Proxy) handleError(w http.ResponseWriter, r *http.Request, err error) {
	p.opts.Log.Debug("proxy request failed", "path", path.Clean(r.URL.Path), "error", err)
	t := r.Context().Value(targetKey{}).(*proxyTarget)
	maps.Copy(w.Header(), t.ownHeaders)
	status, text := http.StatusBadGateway, "The page cannot be reached from this master."
	var large *http.MaxBytesError
	switch {
	case errors.Is(err, ErrForbiddenPeer):
		status, text = http.StatusForbidden, "The master does not forward the request: "+err.Error()+"."
	case errors.Is(err, errLargeLogPage):
		text = "The page is too large to be forwarded. Choose a smaller byteLength, or read the log in the console."
	case errors.As(err, &large):
		status, text = http.StatusRequestEntityTooLarge, "The request is too large to be forwarded."
	case errors.Is(err, context.DeadlineExceeded):
		status, text = http.StatusGatewayTimeout, "The request timed out."
	}
	p.opts.WriteError(w, t.request, status, "Not forwarded", text)
}
