// Package uiproxy is a master's only way to the web UIs of workers and applications. Client sends the requests, and
// Proxy uses it to forward /proxy/<id>/ (spark.ui.reverseProxy) for browsers that can reach only the master.
// Client.ReadLog reads the log of a job from its worker.
//
// A peer can register any URL, so Client defends against server-side request forgery. It connects to the host of the
// peer's RPC address, whatever host the URL names, and ignores the URL's path. After name resolution it rejects the
// ports of masters, link-local and cloud metadata addresses, and machines that are not shown to be the peer's, with a
// stricter test for the master's own loopback. It follows no redirects.
//
// A caller's credentials for the master never reach a peer. Client presents the master's certificate and a page token
// (package webauth) instead; Proxy and ReadLog do so only for callers that have authenticated. Proxied pages have the
// master's origin, so Proxy confines their scripts to the peer's own path (ADR 0047).
//
// ReadLog and Proxy hide the secrets of Client.Mask, because a job may print them and Spark's worker hides nothing.
//
// The package starts no goroutines of its own and leaves concurrency limits to its caller.
package uiproxy
