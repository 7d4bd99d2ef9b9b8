package target

import (
	"context"
	"io"
	"net"
	"time"

	"golang.org/x/time/rate"
)

const stallTimeout = stallDialer(time.Minute)

// stallDialer dials connections that fail when no data has moved in either direction for the given duration.
// Idle connections are closed in the same way, and the next call dials a new connection.
type stallDialer time.Duration

func (d stallDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: time.Duration(d) / 4}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return stallConn{conn, time.Duration(d)}, nil
}

type stallConn struct {
	net.Conn
	timeout time.Duration
}

func (c stallConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout)) // if this fails, Read fails too
	return c.Conn.Read(p)
}

func (c stallConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout))
	return c.Conn.Write(p)
}

type limitKey struct{}

// WithLimit returns a context that limits all calls that use it to a total of perSecond bytes per second. 0
// means no limit. The limit also applies within an object, so that a large object does not saturate the
// network link for seconds.
func WithLimit(ctx context.Context, perSecond int64) context.Context {
	if perSecond <= 0 {
		return ctx
	}
	return context.WithValue(ctx, limitKey{}, rate.NewLimiter(rate.Limit(perSecond), int(min(perSecond/10+1, 1<<20))))
}

// limitedTime returns how long the bandwidth limit may delay a transfer of size bytes while other calls share
// the limit.
func limitedTime(ctx context.Context, size int64) time.Duration {
	const sharers = 8
	if l, ok := ctx.Value(limitKey{}).(*rate.Limiter); ok {
		return time.Duration(sharers*float64(size)/float64(l.Limit())) * time.Second
	}
	return 0
}

// limited is a reader that obeys the bandwidth limit of its context, and fails once the context is canceled.
type limited struct {
	ctx context.Context
	r   io.Reader
}

func (l limited) Read(p []byte) (int, error) {
	limiter, ok := l.ctx.Value(limitKey{}).(*rate.Limiter)
	if err := l.ctx.Err(); err != nil {
		return 0, err
	}
	if !ok {
		return l.r.Read(p)
	}
	n, err := l.r.Read(p[:min(len(p), limiter.Burst())])
	select {
	case <-time.After(limiter.ReserveN(time.Now(), n).Delay()):
		return n, err
	case <-l.ctx.Done():
		return 0, l.ctx.Err()
	}
}

// readFull reads exactly size bytes.
func readFull(ctx context.Context, r io.Reader, size int64) ([]byte, error) {
	data := newBuffer(size)
	_, err := io.ReadFull(limited{ctx, r}, data)
	return data, err
}
