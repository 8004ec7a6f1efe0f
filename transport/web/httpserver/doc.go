// Package httpserver runs the HTTP servers of raftmaster: the web UIs of the master and the worker, and the REST
// submission gateway. It binds ports as Spark does and applies the same timeouts, connection limits and body limit to
// all three. A route that needs a larger body calls AllowBody.
//
// Each Server has one accept goroutine, plus the goroutine per connection that net/http starts.
package httpserver
