package cluster

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// watched is a connection that signals when it is closed, and counts the bytes that it receives.
type watched struct {
	net.Conn
	once      sync.Once
	closed    chan struct{}
	received  atomic.Int64
	handshake int64 // handshake is the number of bytes that had been received when the TLS handshake finished.

	// pingTimeout, if set, returns how long the reply to a ping may currently take. It must be set before
	// HTTP/2 uses the connection.
	pingTimeout func() time.Duration
}

func watch(c net.Conn) *watched { return &watched{Conn: c, closed: make(chan struct{})} }

// NetConn returns the TCP connection.
func (w *watched) NetConn() net.Conn { return w.Conn }

func (w *watched) Read(b []byte) (n int, err error) {
	if w.pingTimeout == nil {
		n, err = w.Conn.Read(b)
	} else {
		n, err = w.readUnlessSilent(b)
	}
	w.received.Add(int64(n))
	return n, err
}

// readUnlessSilent reads from the connection, and closes it if no data arrives in time after HTTP/2 has sent
// a ping. net/http has its own ping timeout, but that timeout must be set before the round-trip time is
// known.
func (w *watched) readUnlessSilent(b []byte) (int, error) {
	done := make(chan struct{})
	silence := make(chan time.Duration, 1)
	timer := time.AfterFunc(pingAfter, func() { silence <- w.closeIfSilent(done) })
	n, err := w.Conn.Read(b)
	if timer.Stop() {
		return n, err
	}
	close(done)
	if waited := <-silence; waited > 0 && err != nil {
		err = fmt.Errorf("connection lost: %s sent nothing for %s", w.RemoteAddr(), waited.Round(time.Second))
	}
	return n, err
}

// closeIfSilent waits until done is closed. If the ping times out first, closeIfSilent closes the connection
// and returns how long the connection received no data.
func (w *watched) closeIfSilent(done <-chan struct{}) time.Duration {
	var waited time.Duration
	// The timeout is read again after the wait, because the link may have been measured meanwhile.
	for timeout := w.pingTimeout(); waited < timeout; timeout = w.pingTimeout() {
		select {
		case <-done:
			return 0
		case <-time.After(timeout - waited):
			waited = timeout
		}
	}
	_ = w.Close() // The error is ignored. Read reports why the connection was closed.
	return pingAfter + waited
}

func (w *watched) Close() error {
	err := w.Conn.Close()
	w.once.Do(func() { close(w.closed) })
	return err
}
