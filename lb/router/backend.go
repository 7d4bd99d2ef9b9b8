package router

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/shoal-cluster/shoal/lb/route"
)

const (
	// dialTime is the timeout for connecting to a task. After the timeout, another task is tried.
	dialTime = 3 * time.Second
	// sendDrainTimeout limits how long a table update waits for requests that are still being sent to a removed task.
	sendDrainTimeout = 2 * time.Second
	// idleTime is how long an idle connection to a task is kept open.
	idleTime = time.Minute
	// unusedTime is the shorter idle timeout for services that scale to zero when they have no connections.
	unusedTime = 2 * time.Second
)

// backend is a task that handles the requests of a route.
type backend struct {
	task   string
	at     netip.AddrPort
	host   string // The task's address, formatted as a Host header.
	scheme route.Scheme
	cookie string // The sticky cookie value, which identifies the task without revealing its ID.

	version version
	// lastPage is the time of the last page of the service's old version, in Unix nanoseconds. All tasks of a service
	// share it, because a page and its assets may have different routes.
	lastPage *atomic.Int64
	// staysUntil is set if the task is the last one of its version, and keeps serving assets after its removal.
	staysUntil time.Time

	open      atomic.Int64 // The number of requests whose responses are not complete.
	unhealthy atomic.Bool  // The task is failing its health check.
	// warming is set for the first task after an outage, until that task passes its first health check.
	warming atomic.Bool
	// refusing is the time of the first request that the task refused since its last response, or nil if it
	// refused none.
	refusing atomic.Pointer[time.Time]
	circuit
	// formerPort is tried if the task refuses connections while the port of its route changes. It is 0 otherwise.
	formerPort atomic.Uint32
	recent     responses

	// sending counts the requests that are about to be sent to the task or are not completely sent yet.
	sending atomic.Int64
	gone    atomic.Bool
	life    context.Context // Canceled when the task is removed.
	end     context.CancelFunc

	wires wires
	once  sync.Once
	other atomic.Pointer[http.Transport] // Used for requests that the fast path does not support.
}

func newBackend(task string, at netip.AddrPort, scheme route.Scheme) *backend {
	id := sha256.Sum256([]byte("shoal " + task))
	b := &backend{task: task, at: at, host: at.String(), scheme: scheme, cookie: hex.EncodeToString(id[:8])}
	b.life, b.end = context.WithCancel(context.Background())
	return b
}

// enter registers a request that is about to be sent. It returns false if the task was removed.
func (b *backend) enter() bool {
	b.sending.Add(1)
	// Check after Add, so that either the caller of leave waits for this request or this request sees the removal.
	if b.gone.Load() {
		b.sending.Add(-1)
		return false
	}
	return true
}

// leave marks the task as removed, so that enter returns false, and cancels pending connection attempts.
func (b *backend) leave() {
	b.gone.Store(true)
	b.end()
	b.closeIdle()
}

// waitUntilSent waits until no request is being sent to the task.
func (b *backend) waitUntilSent() {
	for end := time.Now().Add(sendDrainTimeout); b.sending.Load() > 0 && time.Now().Before(end); {
		time.Sleep(200 * time.Microsecond)
	}
}

// responded records that the task has started to send a response.
func (b *backend) responded() {
	if b.refusing.Load() != nil {
		b.refusing.Store(nil)
	}
}

// done records that a request to the task has finished.
func (b *backend) done() {
	if b.open.Add(-1) == 0 && b.gone.Load() {
		b.closeIdle()
	}
}

func (b *backend) closeIdle() {
	b.wires.closeBefore(time.Now())
	if t := b.other.Load(); t != nil {
		t.CloseIdleConnections()
	}
}

// dialError means that a request did not reach a task because the connection failed.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

// dial connects to the task. control sets socket options, and may be nil.
func (b *backend) dial(control func(network, address string, c syscall.RawConn) error) (net.Conn, error) {
	// Do not use the request's context, because later requests can reuse the connection.
	ctx, cancel := context.WithTimeout(b.life, dialTime)
	defer cancel()
	prepare := func(network, address string, c syscall.RawConn) error {
		if err := markAsRouter(c); err != nil || control == nil {
			return err
		}
		return control(network, address, c)
	}
	dialer := &net.Dialer{Control: prepare}
	c, err := dialer.DialContext(ctx, "tcp", b.host)
	if former := uint16(b.formerPort.Load()); former != 0 && errors.Is(err, syscall.ECONNREFUSED) {
		c, err = dialer.DialContext(ctx, "tcp", netip.AddrPortFrom(b.at.Addr(), former).String())
	}
	switch {
	case err == nil:
		b.worked()
		return c, nil
	case b.life.Err() == nil:
		b.failed()
	}
	return nil, dialError{err}
}

func (b *backend) dialForTransport(context.Context, string, string) (net.Conn, error) {
	c, err := b.dial(nil)
	if err != nil || b.scheme == route.H2C { // In HTTP/2, an early answer ends only its own stream.
		return c, err
	}
	return newUploadConn(c), nil
}

// transport returns the net/http transport for this task.
func (b *backend) transport() *http.Transport {
	b.once.Do(func() {
		t := &http.Transport{
			DialContext:            b.dialForTransport,
			MaxIdleConnsPerHost:    maxIdle,
			IdleConnTimeout:        idleTime,
			DisableCompression:     true,
			MaxResponseHeaderBytes: maxHead,
			TLSHandshakeTimeout:    10 * time.Second,
			// The task decides whether it wants the request body. If it does not respond in time, the body is
			// sent anyway.
			ExpectContinueTimeout: 5 * time.Second,
			Protocols:             new(http.Protocols),
		}
		switch b.scheme {
		case route.H2C:
			t.Protocols.SetUnencryptedHTTP2(true)
		case route.HTTPS:
			t.Protocols.SetHTTP1(true)
			t.Protocols.SetHTTP2(true)
			t.TLSClientConfig = &tls.Config{InsecureSkipVerify: true} // The certificates of tasks are not verified: see route.Scheme.
		default:
			t.Protocols.SetHTTP1(true)
			// Do not reuse connections. A reused connection may close after part of a large body was sent,
			// and the body cannot be sent again. A new connection is cheap compared with a large body.
			t.MaxIdleConnsPerHost = -1
		}
		b.other.Store(t)
	})
	return b.other.Load()
}
