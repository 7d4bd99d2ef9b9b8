package target

import (
	"context"
	"io"
	"net"
	"time"

	"golang.org/x/time/rate"
)

const stallTimeout = stallDialer(time.Minute)

// stallDialer makes connections that fail once no byte moved in either direction for that long.
// Idle connections end the same way, and the next call makes a new one.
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
	_ = c.SetDeadline(time.Now().Add(c.timeout)) // fails only if Read does, too
	return c.Conn.Read(p)
}

func (c stallConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout))
	return c.Conn.Write(p)
}

type limitKey struct{}

// WithLimit returns a context whose calls together transfer at most perSecond bytes; 0 is no limit.
// The limit applies within objects, so that a large one does not fill the link for seconds.
func WithLimit(ctx context.Context, perSecond int64) context.Context {
	if perSecond <= 0 {
		return ctx
	}
	return context.WithValue(ctx, limitKey{}, rate.NewLimiter(rate.Limit(perSecond), int(min(perSecond/10+1, 1<<20))))
}

// limitedTime returns how long the limit may delay size bytes, while other calls share it.
func limitedTime(ctx context.Context, size int64) time.Duration {
	const sharers = 8
	if l, ok := ctx.Value(limitKey{}).(*rate.Limiter); ok {
		return time.Duration(sharers*float64(size)/float64(l.Limit())) * time.Second
	}
	return 0
}

// limited reads within the limit of its context, and until that ends.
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
	data := make([]byte, size)
	_, err := io.ReadFull(limited{ctx, r}, data)
	return data, err
}
