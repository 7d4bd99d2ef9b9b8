package cluster

import (
	"errors"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// After a leader has failed, all nodes connect to the next one at once. Each handshake
// takes processor time: if all were worked on together, all would take until the first
// ones give up. So few are begun at a time, and they take turns, oldest first, while they
// compute, and not while they wait for their peer, which may never send anything.

const (
	// silentTime is how long a connection may take to send anything before it has to make
	// room for another.
	silentTime = 100 * time.Millisecond
	// answerTime is the same for one whose handshake has begun, in all.
	answerTime = time.Second
)

// turns are those of the handshakes of a port.
type turns struct {
	// begun has room for the handshakes whose peer has sent something and does not keep us
	// waiting. If it is full, further connections stay in the kernel's queue.
	begun   chan struct{}
	running chan struct{} // held by those that compute
}

func newTurns() *turns {
	return &turns{begun: make(chan struct{}, maxUnauth/2), running: make(chan struct{}, runtime.GOMAXPROCS(0))}
}

// room blocks while too many handshakes are in progress.
func (t *turns) room() {
	t.begun <- struct{}{}
	<-t.begun
}

// turn is that of one connection, which at first has none. A nil turn needs no waiting.
type turn struct {
	of      *turns
	keep    func(bool) // see connlimit.Place
	running atomic.Bool
	greeted bool          // the peer has sent something
	waited  time.Duration // for the peer

	mu    sync.Mutex
	begun bool
}

// read reads what the peer of a handshake sends, without holding the turn meanwhile.
func (t *turn) read(c net.Conn, b []byte) (int, error) {
	if t == nil {
		return c.Read(b)
	}
	t.pause()
	late := time.AfterFunc(answerTime-t.waited, t.leave)
	began := time.Now()
	timeout := handshakeTimeout(roundTrip(c))
	_ = c.SetReadDeadline(began.Add(timeout - t.waited)) // then reading fails, too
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
		return 0, errGaveUp // it cannot finish the handshake
	}
	t.greeted = true
	return n, nil
}

// enter takes a place among the handshakes that have begun.
func (t *turn) enter() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.begun {
		t.of.begun <- struct{}{}
		t.begun = true
		t.keep(true)
	}
}

func (t *turn) leave() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.begun {
		t.begun = false
		t.keep(false)
		<-t.of.begun
	}
}

// pause lets others compute.
func (t *turn) pause() {
	if t.running.Swap(false) {
		<-t.of.running
	}
}

// end ends the handshake.
func (t *turn) end() {
	t.pause()
	t.leave()
}

var errGaveUp = errors.New("the peer closed the connection before its turn")
