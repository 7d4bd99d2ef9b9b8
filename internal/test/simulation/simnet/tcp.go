package simnet

import (
	"bytes"
	"syscall"
	"time"
)

const (
	// These are Linux's limits for the retransmission timeout, which doubles with each retransmission.
	minRetransmitTimeout, maxRetransmitTimeout = 200 * time.Millisecond, 2 * time.Minute
	// maxRetransmissions is Linux's tcp_retries2. A connection with unacknowledged data fails after 924.6 seconds.
	maxRetransmissions = 15

	// These are Go's defaults for TCP keep-alives. An idle connection to a silent host fails after 150 seconds.
	keepAliveInterval = 15 * time.Second
	keepAliveProbes   = 9
)

// sender is the kernel's state for one end of a TCP connection.
//
// Acknowledgments are not events of their own: a segment counts as acknowledged if the link back is open when
// the segment arrives. After a loss, nothing more arrives until a retransmission delivers all waiting data.
type sender struct {
	path *link
	boot int
	// aborted is true if the connection was reset or has timed out.
	aborted bool

	unsent bytes.Buffer // unsent holds the written data that has not arrived.
	// written and delivered are offsets in the stream. As in TCP, a FIN counts as one byte.
	written, delivered int64
	sentFIN            bool
	lastArrival        time.Duration // lastArrival is when the last segment arrives. Later segments must not overtake it.

	losses         int  // losses counts the consecutive transmissions that were not acknowledged.
	unacknowledged bool // unacknowledged is true if the last data has arrived, but its acknowledgment was lost.
	lastHeard      time.Duration
	failedProbes   int
}

// isForgotten reports whether the host's kernel no longer knows the connection, and so answers with resets.
func (c *conn) isForgotten() bool { return c.aborted || c.boot != c.process.host.boot }

func (c *conn) send(b []byte) {
	c.unsent.Write(b)
	c.written += int64(len(b))
	c.sendSegment()
}

func (c *conn) sendFIN() {
	if c.sentFIN || c.aborted {
		return
	}
	c.sentFIN = true
	c.written++
	c.sendSegment()
}

func (c *conn) sendSegment() {
	if c.losses == 0 {
		c.transmit(segmentArrives)
	}
}

func (c *conn) sendReset() { c.transmit(resetArrives) }

func (c *conn) transmit(kind eventKind) {
	n := c.process.network
	c.lastArrival = max(c.lastArrival, n.now()+c.path.travelTime())
	n.schedule(event{at: c.lastArrival, kind: kind, conn: c, upTo: c.written})
}

// deliverSegment handles the first transmission of a segment.
func (c *conn) deliverSegment(upTo int64, now time.Duration) {
	if c.losses == 0 && upTo > c.delivered && !c.deliver(upTo, now) {
		c.backOff(now)
	}
}

func (c *conn) retransmit(now time.Duration) {
	switch {
	case c.isForgotten():
	case c.losses > maxRetransmissions:
		c.abort(syscall.ETIMEDOUT)
	case c.deliver(c.written, now):
		c.losses = 0
	default:
		c.backOff(now)
	}
}

func (c *conn) backOff(now time.Duration) {
	timeout := min(minRetransmitTimeout<<c.losses, maxRetransmitTimeout)
	c.losses++
	c.process.network.schedule(event{at: now + timeout, kind: retransmissionArrives, conn: c})
}

// deliver passes the stream up to an offset to the peer, and reports whether the peer has acknowledged it.
func (c *conn) deliver(upTo int64, now time.Duration) (acknowledged bool) {
	if !c.path.delivers() {
		return false
	}
	peer := c.peer
	if c.unacknowledged && !c.path.back.isOpen() {
		return false // The sender repeats its oldest segment, which the peer already has.
	}
	size := min(int(upTo-c.delivered), c.unsent.Len())
	if peer.isForgotten() || peer.closed && size > 0 {
		peer.aborted = true
		peer.sendReset()
		return false
	}
	peer.received.Write(c.unsent.Next(size))
	c.delivered = upTo
	peer.receivedFIN = c.sentFIN && upTo == c.written
	peer.heard(now)
	peer.changed.Broadcast()
	c.unacknowledged = !c.path.back.isOpen()
	if c.unacknowledged {
		return false
	}
	c.heard(now)
	return true
}

func (c *conn) heard(now time.Duration) { c.lastHeard, c.failedProbes = now, 0 }

// deliverReset resets the peer. A lost reset is not retransmitted, but the peer's next packet causes another.
func (c *conn) deliverReset() {
	switch {
	case !c.path.delivers():
	case c.peer.receivedFIN:
		c.peer.abort(syscall.EPIPE)
	default:
		c.peer.abort(syscall.ECONNRESET)
	}
}

func (c *conn) abort(cause syscall.Errno) {
	if c.aborted {
		return
	}
	c.aborted, c.pendingError = true, cause
	c.changed.Broadcast()
}

// keepAlive probes the peer if the connection is idle, and schedules the next check.
func (c *conn) keepAlive(now time.Duration) {
	next := now + keepAliveInterval
	switch {
	case c.closed || c.aborted:
		return
	case c.losses > 0: // Retransmissions take the place of probes.
	case now < c.lastHeard+keepAliveInterval:
		next = c.lastHeard + keepAliveInterval
	case c.failedProbes == keepAliveProbes:
		c.abort(syscall.ETIMEDOUT)
		return
	default:
		c.probe(now)
	}
	c.process.network.schedule(event{at: next, kind: keepAliveDue, conn: c})
}

func (c *conn) probe(now time.Duration) {
	c.failedProbes++
	switch {
	case !c.path.delivers():
	case c.peer.isForgotten():
		c.peer.sendReset()
	case c.path.back.delivers():
		c.heard(now)
	}
}
