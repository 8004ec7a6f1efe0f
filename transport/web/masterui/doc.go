// Package masterui serves a master's web UI port: the console, Spark's /json/, kill forms and metrics routes, the
// health probes, and the /v1 API whose types are in transport/adminapi.
//
// A page of the console is a function in a file page_*.go, registered in console.go, and a template in assets. The
// layout, style sheet and script are in transport/internal/uibase (ADR 0045).
//
// The package knows nothing of Raft or the state machine. It reads through the interfaces State, Details and Events and
// makes changes through Leadership and Operations, all implemented by cluster/master/admin. Everything it shows is a
// copy, so no request reads a table while it is being modified (G-58, G-59).
//
// Only POST requests make changes. They need a token with the role "operate", or a JWS. Only a master without any
// protection accepts a caller on the same machine instead (auth.go). Spark's forms have additional rules (forms.go).
// The console's actions follow the same rules, and a standby passes them to the leader (actions.go).
//
// The package starts no goroutines. Expensive routes share the semaphores created in NewHandler and respond with 503
// when those are exhausted; probes never wait for them. Open routes and anonymous callers have slots of their own.
// Package httpserver limits the bodies of requests, and only the sign-in reads one before authorization.
package masterui
