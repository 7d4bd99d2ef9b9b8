package session

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"shoal/internal/leanjson"
	"shoal/internal/spool"
)

// What a node has not taken yet stays in the leader's memory: what it is to be asked, and
// the journal since what it has read. So a node that does not read, or that reads more
// slowly than the cluster changes, loses its session. When it connects again, it gets the
// complete state, which is less than all changes that led to it.

// maxBehind bounds the changes that come while a node reads what it was sent, in bytes.
var maxBehind uint64 = 64 << 20

// message is frames that no others may come between: encoded ones, then the rest, then a commit
// unless that is zero.
type message struct {
	encoded [][]byte
	frames  []leaderFrame
	commit  commit
	taken   func() // if set, it is called when the last frame is on its way
}

// delivery sends messages to a node in their order. It never blocks: the caller writes
// what the socket takes at once, which is nearly always everything, and only otherwise
// does a goroutine go on.
type delivery struct {
	fail func(error) // ends the session

	mu      sync.Mutex
	queue   []message
	open    bool
	writing bool
	writers sync.WaitGroup

	// Only the one that is writing uses these.
	to      io.Writer
	spool   *spool.Conn // below to
	current message
	offset  int // in the first of its encoded frames

	// By clock, or 0: since when the current message waits for the node, and when that last
	// took a part of it.
	began, took atomic.Int64
}

// begin sends a first message, and then those that have waited.
func (d *delivery) begin(s *stream, first message) {
	d.mu.Lock()
	d.to, d.spool, d.current, d.open = s.spooled, s.spool, first, true
	d.mu.Unlock()
	d.flush()
}

// end returns when nothing uses the stream any more. That must have been interrupted.
func (d *delivery) end() {
	d.mu.Lock()
	d.open = false
	d.mu.Unlock()
	d.writers.Wait()
}

// add adds a message that goes with the next one, or with a flush.
func (d *delivery) add(m message) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.queue = append(d.queue, m)
}

func (d *delivery) send(m message) {
	d.add(m)
	d.flush()
}

// busy reports whether something is on its way, or the stream has not begun.
func (d *delivery) busy() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.writing || !d.open
}

// buffers hold the next part for a node. Sessions have one only while they write.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// flush sends what was added.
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

// deliveryPart is what a node has to take in time: a TLS record.
const deliveryPart = 16 << 10

// write writes part after part, by way of b. It returns false when flush does.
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

// wait waits until the node has taken the last part, and reports whether it did.
func (d *delivery) wait() bool {
	d.took.Store(clock())
	d.began.CompareAndSwap(0, clock())
	err := d.spool.Flush()
	if err != nil {
		d.fail(fmt.Errorf("send: %w", err))
	}
	return err == nil
}

// fill adds frames to b until it has a part. If it stays empty, the writing has ended.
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

// next makes the next message the current one. If there is none, and all is written, the
// writing ends.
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

// encode returns frames as they are sent.
func encode(frames ...leaderFrame) []byte {
	var b bytes.Buffer
	for i := range frames {
		encodeTo(&b, &frames[i])
	}
	return b.Bytes()
}

func encodeTo(b *bytes.Buffer, f *leaderFrame) {
	text, err := leanjson.Append(b.AvailableBuffer(), f)
	if err != nil {
		panic("session: " + err.Error()) // the types have no values that JSON lacks
	}
	b.Write(append(text, '\n'))
}

// check returns an error if the node reads too little. behind returns how many bytes of
// changes it has not been sent yet. Whoever receives the node's heartbeats asks: a node that
// sends none loses its session anyway.
func (d *delivery) check(patience time.Duration, behind func() uint64) error {
	began, took := d.began.Load(), d.took.Load()
	late := clock() - int64(patience)
	switch {
	case began == 0 || began > late:
		return nil
	case took <= late:
		return fmt.Errorf("the node has not read what it was sent for %s", patience)
	case behind() > maxBehind: // a slow leader is no reason
		return errors.New("the node reads more slowly than the cluster changes")
	}
	return nil
}

var start = time.Now()

// clock returns a time that does not jump when the host's is set. It is never 0.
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
