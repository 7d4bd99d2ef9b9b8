package simnet

import (
	"slices"
	"sort"
	"time"
)

type eventKind uint8

const (
	segmentArrives eventKind = iota
	retransmissionArrives
	resetArrives
	keepAliveDue
	datagramArrives
)

// event is something that the hosts' kernels do at a later time. It is a value instead of a function, so that
// sending TCP data does not allocate.
type event struct {
	at       time.Duration
	kind     eventKind
	conn     *conn // conn is the sender.
	upTo     int64 // upTo is the offset in the stream at which a segment ends.
	datagram *datagram
}

// eventQueue holds all future events of a network, which share one timer.
type eventQueue struct {
	start time.Time
	// pending is sorted with the next event last, because most new events are due sooner than the keep-alives
	// that make up the rest.
	pending []event
	timer   *time.Timer
	running bool // running is true while runEvents runs, which sets the timer when it is done.
}

// now returns the time since the network was created.
func (n *Network) now() time.Duration { return time.Since(n.events.start) }

// schedule adds an event. Events that are due at the same time run in the order in which they were added.
func (n *Network) schedule(e event) {
	q := &n.events
	i := sort.Search(len(q.pending), func(i int) bool { return q.pending[i].at <= e.at })
	q.pending = slices.Insert(q.pending, i, e)
	switch {
	case q.timer == nil:
		q.timer = time.AfterFunc(e.at-n.now(), n.runEvents)
	case i == len(q.pending)-1 && !q.running:
		q.timer.Reset(e.at - n.now())
	}
}

// runEvents runs the events that are due.
func (n *Network) runEvents() {
	n.mu.Lock()
	defer n.mu.Unlock()
	q, now := &n.events, n.now()
	q.running = true
	for len(q.pending) > 0 {
		last := len(q.pending) - 1
		e := q.pending[last]
		if e.at > now {
			q.timer.Reset(e.at - now)
			break
		}
		q.pending = slices.Delete(q.pending, last, last+1)
		e.run(now)
	}
	q.running = false
}

func (e event) run(now time.Duration) {
	switch e.kind {
	case segmentArrives:
		e.conn.deliverSegment(e.upTo, now)
	case retransmissionArrives:
		e.conn.retransmit(now)
	case resetArrives:
		e.conn.deliverReset()
	case keepAliveDue:
		e.conn.keepAlive(now)
	case datagramArrives:
		e.datagram.deliver()
	}
}
