package router

import (
	"context"
	"sync/atomic"
	"time"
)

// connContext is the context of the requests on a clientConn. It knows the connection to a task that the current
// request uses, which is cheaper than a context.AfterFunc for each request.
type connContext struct {
	context.Context
	cancelContext context.CancelFunc
	client        *client // It spares each request a search through the context's values.
	wire          atomic.Pointer[wire]
}

func newConnContext(parent context.Context, c *client) *connContext {
	ctx, cancel := context.WithCancel(withClient(parent, c))
	return &connContext{Context: ctx, cancelContext: cancel, client: c}
}

func (c *connContext) cancel() {
	c.cancelContext()
	if w := c.wire.Swap(nil); w != nil {
		w.interrupt()
	}
}

// interrupt makes all reads and writes fail.
func (w *wire) interrupt() { _ = w.SetDeadline(time.Unix(1, 0)) }

// interruption interrupts a connection to a task when a request is canceled.
type interruption struct {
	wire     *wire
	conn     *connContext
	stopFunc func() bool // set instead of conn for other contexts
}

func interruptOnCancel(ctx context.Context, w *wire) interruption {
	c, ok := ctx.(*connContext)
	if !ok || !c.wire.CompareAndSwap(nil, w) {
		return interruption{stopFunc: context.AfterFunc(ctx, w.interrupt)}
	}
	if c.Err() != nil { // The context was canceled before it knew the connection.
		c.cancel()
	}
	return interruption{wire: w, conn: c}
}

// stop returns true if it has prevented the interruption, so that the connection can be used again.
func (i interruption) stop() bool {
	if i.conn == nil {
		return i.stopFunc()
	}
	return i.conn.wire.CompareAndSwap(i.wire, nil)
}
