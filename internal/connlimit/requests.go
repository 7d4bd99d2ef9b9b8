package connlimit

import (
	"net"
	"net/http"
	"time"
)

// RequestLimits are the limits of a handler that anonymous clients can reach.
type RequestLimits struct {
	// Total and PerAddr limit the requests that have no response yet, are still sending their body, or do not read their response.
	Total, PerAddr int
	// Stall is how long a client may send nothing of its body.
	Stall time.Duration
	// WriteTime is how long a write of the response may wait for the client.
	WriteTime time.Duration
	// MinRate is how many bytes per second a body must have on average, after a first period of Stall.
	MinRate int64
	// BodyTime is how long a body may take at any rate.
	BodyTime time.Duration
}

// DefaultRequestLimits returns limits with which an upload of 4 MiB succeeds over a link of 64 kbit/s.
func DefaultRequestLimits() RequestLimits {
	return RequestLimits{Total: 256, PerAddr: 128, Stall: 30 * time.Second, WriteTime: 2 * time.Minute, MinRate: 4 << 10, BodyTime: 10 * time.Minute}
}

// bodyDeadline returns the time by which more of a body must arrive.
func (l RequestLimits) bodyDeadline(start, now time.Time, received int64) time.Time {
	earned := l.Stall + time.Duration(received/l.MinRate)*time.Second
	allowed := min(earned, l.BodyTime, now.Sub(start)+l.Stall)
	return start.Add(allowed)
}

// Requests applies limits to the requests of a handler. from returns the address of a request's client.
//
// The limits do not depend on authentication, so they also work in a proxy that cannot check credentials. A
// response that goes on for hours, such as a log or a WebSocket, counts only while a write waits for the client.
func Requests(h http.Handler, limits RequestLimits, from func(*http.Request) net.Addr) http.Handler {
	return &requests{handler: h, limits: limits, from: from, limiter: NewFair(limits.Total, limits.PerAddr)}
}

type requests struct {
	handler http.Handler
	limits  RequestLimits
	from    func(*http.Request) net.Addr
	limiter *Limiter
}

// ServeHTTP implements http.Handler.
func (q *requests) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	x, limited := q.begin(w, r)
	defer x.end()
	if limited.Context().Err() == nil {
		q.handler.ServeHTTP(x, limited)
	}
	x.beginResponse()
}

// lingerTime is how long the rest of a body that the handler did not need is still read. Closing a connection
// with unread data resets it, and the client could lose the response.
const lingerTime = time.Second

// IgnoreBody must be called before a response to a request whose body is not read. Otherwise net/http waits for the
// body of an HTTP/1 request, without a deadline.
func IgnoreBody(w http.ResponseWriter, r *http.Request) {
	if r.ContentLength == 0 || r.ProtoMajor != 1 {
		return
	}
	if http.NewResponseController(w).SetReadDeadline(time.Now().Add(lingerTime)) == nil {
		w.Header().Set("Connection", "close")
	}
}
