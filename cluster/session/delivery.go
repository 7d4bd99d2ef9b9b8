package session

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/shoal-cluster/shoal/cluster/spool"
)

// Data that a node has not read yet stays in the leader's memory: the calls queued for the node, and the
// journal from the node's read position onward. The leader therefore closes the session of a node that does
// not read, or that reads more slowly than the cluster changes. When the node reconnects, it gets the
// complete state, which is smaller than all the changes that it missed.

// maxBehind is the maximum size in bytes of the changes that may accumulate while a node is still reading
// earlier data.
var maxBehind uint64 = 64 << 20

// message is a group of frames that is sent without other frames in between: first the pre-encoded frames,
// then the other frames, and then the commit unless it is zero.
type message struct {
	encoded [][]byte
	frames  []leaderFrame
	commit  commit
	taken   func() // if set, called when the message's last frame is being sent
}

// delivery sends messages to a node in order, without ever blocking the caller. The caller writes as much as
// the socket accepts immediately, which is nearly always everything. Only if data remains does a goroutine
// write the rest.
type delivery struct {
	fail func(error) // ends the session

	mu      sync.Mutex
	queue   []message
	open    bool
	writing bool
	writers sync.WaitGroup

	// Only the goroutine that is currently writing uses the following fields.
	to      io.Writer
	spool   *spool.Conn // the buffered connection underneath the writer d.to
	current message
	offset  int // write position in the first encoded frame of the current message

	// began is the time since which the current message has been waiting for the node to read, and took is
	// when the node last read a part of the message. Both are clock() values, or 0.
	began, took atomic.Int64
}

// begin starts the delivery: it sends the first message, and then the messages that were queued before.
func (d *delivery) begin(s *stream, first message) {
	d.mu.Lock()
	d.to, d.spool, d.current, d.open = s.spooled, s.spool, first, true
	d.mu.Unlock()
	d.flush()
}

// end waits until no goroutine writes to the stream anymore. The caller must have interrupted the stream first.
func (d *delivery) end() {
	d.mu.Lock()
	d.open = false
	d.mu.Unlock()
	d.writers.Wait()
}

// add queues a message, which is sent together with the next message or at the next flush.
func (d *delivery) add(m message) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.queue = append(d.queue, m)
}

func (d *delivery) send(m message) {
	d.add(m)
	d.flush()
}

// busy reports whether a write is in progress, or the stream has not started yet.
func (d *delivery) busy() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.writing || !d.open
}

// buffers is a pool of buffers for the next chunk of data to send to a node. A session only holds a buffer
// while it writes.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// flush sends the queued messages.
func (d *delivery) flush() {
	d.mu.Lock()
	if d.writing || !d.open {
		d.mu.Unlock()
		return
	}
	d.writing = true
	d.writers.Add(1)
	d.mu.Unlock()
	defer d.writers.Done()
	b := buffers.Get().(*bytes.Buffer)
	if !d.write(b, d.spool.TryFlush) {
		d.writers.Go(func() { _ = d.wait() && d.write(b, d.wait) })
	}
}

// deliveryPart is the size of the chunk that a node must read before the timeout. It equals one TLS record.
const deliveryPart = 16 << 10

// write sends the queued messages chunk by chunk, using b as the buffer. It returns false as soon as flush
// returns false.
func (d *delivery) write(b *bytes.Buffer, flush func() bool) bool {
	for d.fill(b) {
		if _, err := d.to.Write(b.Next(deliveryPart)); err != nil {
			d.fail(fmt.Errorf("send: %w", err))
			return true
		}
		if !flush() {
			return false
		}
	}
	if b.Reset(); b.Cap() <= 4*deliveryPart {
		buffers.Put(b)
	}
	return true
}

// wait blocks until the node has accepted the last chunk that was written, and reports whether that succeeded.
func (d *delivery) wait() bool {
	d.took.Store(clock())
	d.began.CompareAndSwap(0, clock())
	err := d.spool.Flush()
	if err != nil {
		d.fail(fmt.Errorf("send: %w", err))
	}
	return err == nil
}

// fill appends frames to b until b holds a full chunk. If b stays empty, all messages have been written.
func (d *delivery) fill(b *bytes.Buffer) (some bool) {
	for m := &d.current; b.Len() < deliveryPart; {
		switch {
		case len(m.encoded) > 0:
			rest := m.encoded[0][d.offset:]
			n, _ := b.Write(rest[:min(len(rest), deliveryPart-b.Len())])
			if d.offset += n; n == len(rest) {
				m.encoded, d.offset = m.encoded[1:], 0
			}
		case len(m.frames) > 0:
			encodeTo(b, &m.frames[0])
			m.frames = m.frames[1:]
		case m.commit.Number > 0:
			b.Write(m.commit.appendFrame(b.AvailableBuffer()))
			m.commit = commit{}
		case m.taken != nil:
			m.taken()
			m.taken = nil
		case !d.next(b.Len() == 0):
			return b.Len() > 0
		}
	}
	return true
}

// next takes the next message from the queue and makes it the current message. If the queue is empty and all
// data has been written, it marks the writing as finished.
func (d *delivery) next(written bool) bool {
	d.began.Store(0)
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.queue) == 0 {
		d.current, d.writing = message{}, !written
		return false
	}
	d.current, d.queue[0] = d.queue[0], message{}
	if len(d.queue) == 1 {
		d.queue = d.queue[:0]
	} else {
		d.queue = d.queue[1:]
	}
	return true
}

// encode returns the wire encoding of the frames.
func encode(frames ...leaderFrame) []byte {
	var b bytes.Buffer
	for i := range frames {
		encodeTo(&b, &frames[i])
	}
	return b.Bytes()
}

func encodeTo(b *bytes.Buffer, f *leaderFrame) {
	text, err := appendFrame(b.AvailableBuffer(), f)
	if err != nil {
		panic("session: " + err.Error()) // This cannot happen, because all values of the frame types can be represented in JSON.
	}
	b.Write(append(text, '\n'))
}

// check returns an error if the node reads its session too slowly. behind returns the number of bytes of
// changes that have not been sent to the node yet. It is enough to call check when a heartbeat arrives,
// because a node that sends no heartbeats loses its session anyway.
func (d *delivery) check(patience time.Duration, behind func() uint64) error {
	began, took := d.began.Load(), d.took.Load()
	late := clock() - int64(patience)
	switch {
	case began == 0 || began > late:
		return nil
	case took <= late:
		return fmt.Errorf("the node has not read any data from the leader for %s", patience)
	// This is only checked while a write is blocked, so a node does not lose its session because the leader is slow.
	case behind() > maxBehind:
		return errors.New("the node reads updates more slowly than the cluster changes")
	}
	return nil
}

var start = time.Now()

// clock returns a monotonic time, which does not jump when the host's clock is set. The result is never 0.
func clock() int64 { return int64(time.Since(start)) + 1 }

// behind returns how many bytes the journal has grown by since the session last read it.
func (c *conn) behind() uint64 {
	end, _, _ := c.server.latest()
	at := c.at.Load()
	if end == nil || at == nil || end.total < at.total {
		return 0
	}
	return end.total - at.total
}
