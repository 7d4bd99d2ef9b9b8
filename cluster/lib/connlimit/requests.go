package connlimit

import (
	"net"
	"net/http"
	"time"
)

// RequestLimits holds the limits for an HTTP handler that anonymous clients can reach.
type RequestLimits struct {
	// Total and PerAddr limit the number of unfinished requests, overall and per IP address. A request counts
	// while it has no response yet, while it is still sending its body, or while its client is not reading
	// the response.
	Total, PerAddr int
	// Stall is the longest time that a client may go without sending any data of its request body.
	Stall time.Duration
	// WriteTime is how long one write of the response may block on the client.
	WriteTime time.Duration
	// MinRate is the minimum average upload rate of a request body, in bytes per second. It applies after an
	// initial grace period of Stall.
	MinRate int64
	// BodyTime is the maximum total time for uploading a request body, regardless of the upload rate.
	BodyTime time.Duration
}

// DefaultRequestLimits returns limits with which an upload of 4 MiB succeeds over a link of 64 kbit/s.
func DefaultRequestLimits() RequestLimits {
	return RequestLimits{Total: 256, PerAddr: 128, Stall: 30 * time.Second, WriteTime: 2 * time.Minute, MinRate: 4 << 10, BodyTime: 10 * time.Minute}
}

// bodyDeadline returns the time by which more data of a request body must arrive.
func (l RequestLimits) bodyDeadline(start, now time.Time, received int64) time.Time {
	earned := l.Stall + time.Duration(received/l.MinRate)*time.Second
	allowed := min(earned, l.BodyTime, now.Sub(start)+l.Stall)
	return start.Add(allowed)
}

// Requests applies limits to the requests of an HTTP handler. The from function returns the address of a
// request's client.
//
// The limits do not depend on authentication, so they also work in a proxy that cannot check credentials. A
// response that lasts for hours, such as a log stream or a WebSocket, counts against the limits only while a
// write is blocked on the client.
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

// lingerTime is how long the server keeps reading a request body that the handler did not consume. Closing a
// connection with unread data sends a TCP reset, which could make the client lose the response.
const lingerTime = time.Second

// IgnoreBody must be called before responding to a request whose body will not be read. Otherwise net/http
// waits without a deadline for the body of an HTTP/1 request.
func IgnoreBody(w http.ResponseWriter, r *http.Request) {
	if r.ContentLength == 0 || r.ProtoMajor != 1 {
		return
	}
	if http.NewResponseController(w).SetReadDeadline(time.Now().Add(lingerTime)) == nil {
		w.Header().Set("Connection", "close")
	}
}
