// Package uibase holds the code that the master's and the worker's web UIs share: page templates and styles, the log
// viewer, security headers, paced and compressed responses, a concurrency limiter, and Spark's JSON and metrics
// formats. It defines no routes and starts no goroutines.
package uibase
