package cluster

import (
	"errors"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// After a leader fails, all nodes connect to the new leader at once. Each TLS handshake needs CPU time, and
// if all handshakes ran concurrently, none would finish before the clients time out. So only a few handshakes
// start at a time, and they take turns on the CPUs, oldest first. A handshake holds its turn only while it
// computes, not while it waits for its peer, which may never send anything.

const (
	// silentTime is how long a new connection may go without sending any data before it can be dropped to
	// make room for another connection.
	silentTime = 100 * time.Millisecond
	// answerTime is the total time that a started TLS handshake may wait for its peer before it has to make
	// room for another connection.
	answerTime = time.Second
)

// handshakeScheduler schedules the TLS handshakes of a port.
type handshakeScheduler struct {
	// begun is a semaphore for the handshakes whose peer has sent data and is responding promptly. While it
	// is full, further connections stay in the kernel's accept queue.
	begun   chan struct{}
	running chan struct{} // running is a semaphore that handshakes hold while they use the CPU.
}

func newHandshakeScheduler() *handshakeScheduler {
	return &handshakeScheduler{begun: make(chan struct{}, maxUnauth/2), running: make(chan struct{}, runtime.GOMAXPROCS(0))}
}

// room blocks while too many TLS handshakes are in progress.
func (t *handshakeScheduler) room() {
	t.begun <- struct{}{}
	<-t.begun
}

// handshakeTurn is the scheduling state of one connection's TLS handshake. A new connection does not hold a turn on
// the CPU yet. A nil *turn never waits.
type handshakeTurn struct {
	of *handshakeScheduler
	// keep marks the connection as active or idle for the connection limiter, which evicts idle connections
	// first; see connlimit.Place.
	keep    func(bool)
	running atomic.Bool
	greeted bool          // greeted is true once the peer has sent data.
	waited  time.Duration // waited is the total time spent waiting for the peer.

	mu    sync.Mutex
	begun bool
}

// read reads handshake data from the peer. It releases the handshake's turn on the CPU while it waits.
func (t *handshakeTurn) read(c net.Conn, b []byte) (int, error) {
	if t == nil {
		return c.Read(b)
	}
	t.pause()
	late := time.AfterFunc(answerTime-t.waited, t.leave)
	began := time.Now()
	timeout := handshakeTimeout(roundTrip(c))
	// The error is ignored, because if setting the deadline fails, the read fails too.
	_ = c.SetReadDeadline(began.Add(timeout - t.waited))
	n, err := c.Read(b)
	t.waited += time.Since(began)
	late.Stop()
	if err != nil {
		return n, err
	}
	t.enter()
	t.of.running <- struct{}{}
	t.running.Store(true)
	if !t.greeted && gaveUp(c) {
		return 0, errGaveUp // The peer has closed the connection, so it cannot finish the handshake.
	}
	t.greeted = true
	return n, nil
}

// enter acquires a slot among the TLS handshakes that are in progress.
func (t *handshakeTurn) enter() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.begun {
		t.of.begun <- struct{}{}
		t.begun = true
		t.keep(true)
	}
}

func (t *handshakeTurn) leave() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.begun {
		t.begun = false
		t.keep(false)
		<-t.of.begun
	}
}

// pause releases the handshake's turn on the CPU, so that other handshakes can run.
func (t *handshakeTurn) pause() {
	if t.running.Swap(false) {
		<-t.of.running
	}
}

// end releases the handshake's turn on the CPU and its slot when the handshake is over.
func (t *handshakeTurn) end() {
	t.pause()
	t.leave()
}

var errGaveUp = errors.New("the peer closed the connection while its TLS handshake was queued")
