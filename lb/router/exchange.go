package router

import (
	"net/http"
	"sync"
	"time"
)

// exchange holds the state of a request in progress, and is the writer for its response.
type exchange struct {
	http.ResponseWriter
	r      *http.Request
	client *client
	of     *handler
	table  *table // The routing table in which the route was found.
	target *target
	start  time.Time

	// original is a copy of the unmodified request, kept if the request is likely to wait for a task. passed
	// is set when another router process or a tunnel has taken over the request, and will count and log it.
	original *http.Request
	passed   bool
	// isShared is set if another goroutine may still use the exchange after the handler has returned.
	isShared bool

	heldSince time.Time     // When the request first found no available task.
	held      time.Duration // How long the request has waited for a task.
	heldFor   string        // The service whose limit of waiting requests this request counts toward, or "".

	credentials credentials
	admission   *admission // It is set if the route's login has found a session.
	// isHeldByLogin is set while the response would be the login's own, whose headers no label may change.
	isHeldByLogin bool

	xff     []string // X-Forwarded-For as the client sent it
	upgrade string   // the protocol that the client wants to switch to
	// host overrides the Host header that is sent to the task. If it is "", the route's PassHost setting
	// decides whether the task gets the client's Host header or its own address.
	host  string
	small []byte // The request body, if it was already read into memory.
	// rewritten is set if a middleware has replaced the path.
	rewritten bool
	// detectType is set if a missing Content-Type of the response should be detected from the body.
	detectType bool

	// These fields are written to the access log.
	uri, referer, agent, user, task, problem string
	// id is nil for a request to an authentication server.
	id *requestID

	toCanary bool     // A canary task handles the request.
	backend  *backend // The task that got the request, or nil if none did.

	members *members // The tasks of the route when backend was chosen.
	// otherVersion is the task that gets the request if backend does not have the URL, or nil.
	otherVersion    *backend
	isInMaintenance bool

	status int
	bytes  int64
	// hooks modify the response headers. They run in reverse order.
	hooks       []func(status int, h http.Header)
	compression compression
}

// exchanges has empty exchanges. They would otherwise be more than half of the memory that a small request allocates.
var exchanges = sync.Pool{New: func() any { return new(exchange) }}

// recycle lets another request use the memory of a finished exchange.
func (x *exchange) recycle() {
	if !x.isShared {
		*x = exchange{}
		exchanges.Put(x)
	}
}

// WriteHeader implements http.ResponseWriter.
func (x *exchange) WriteHeader(status int) {
	if status < 200 && status != http.StatusSwitchingProtocols {
		x.ResponseWriter.WriteHeader(status)
		return
	}
	if x.status != 0 {
		return
	}
	x.status = status
	x.returnID(x.Header())
	for i := len(x.hooks) - 1; i >= 0; i-- {
		x.hooks[i](status, x.Header())
	}
	x.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (x *exchange) Write(p []byte) (int, error) {
	if x.status == 0 {
		x.WriteHeader(http.StatusOK)
	}
	if x.compression.to != nil {
		return x.compression.to.Write(p)
	}
	n, err := x.ResponseWriter.Write(p)
	x.bytes += int64(n)
	return n, err
}

// Flush implements http.Flusher.
func (x *exchange) Flush() {
	if x.compression.to != nil {
		_ = x.compression.to.Flush() // If the flush fails, the next Write fails too.
	}
	if f, ok := x.ResponseWriter.(http.Flusher); ok {
		f.Flush()
	}
}

// Unwrap lets http.ResponseController reach the underlying writer.
func (x *exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }
