// Package rest serves version v1 of Spark's REST submission protocol (deploy/rest/RestSubmissionServer.scala,
// StandaloneRestServer.scala), which submits, kills and queries drivers over HTTP.
//
// A Handler validates each request, builds the same driver description as Spark's server, and passes it to a Backend.
// Responses have the fields of the newest supported Spark release, which clients of 3.x and 4.x both accept.
//
// Clients are untrusted. Request bodies are bounded individually, per address and in total; responses echo only short
// excerpts of a request; and every call to the Backend has a deadline. The package starts no goroutines. Its only locks
// guard the body budget and the slots of the open status route.
package rest
