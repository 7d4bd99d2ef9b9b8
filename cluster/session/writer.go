package session

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"time"

	"shoal/internal/api"
)

// write sends the state, first complete and then what changed since, so that changes
// that come meanwhile are sent together. Few sessions compile at a time: the others
// keep up their heartbeats meanwhile.
func (c *conn) write(ctx context.Context) error {
	beats := c.timing()
	ticker := time.NewTicker(beats.interval())
	defer ticker.Stop()

	hello := welcome{Heartbeat: beats.period, Interval: beats.longer, Metered: beats.metered, Features: api.Features()}
	hello.Term, hello.Claim = c.server.cfg.Claim()
	if cl := c.server.cfg.Store.View().Cluster(); cl != nil {
		hello.ClusterID, hello.DataPathPort, hello.AddrPools = cl.ID, cl.DataPathPort, cl.Pools()
	}
	if err := c.delivery.send(nil, []leaderFrame{{Welcome: &hello}}); err != nil {
		return err
	}
	w := writer{conn: c, beats: beats, sent: subscription{nodeID: c.nodeID, packs: &c.server.packs, has: c.has}}
	pending := false // there may be changes to send
	for {
		var (
			frames []leaderFrame
			shared [][]byte
			turn   chan struct{}
			err    error
		)
		if pending {
			turn = c.server.turns
		}
		tick := ticker.C
		if beats.metered {
			tick = nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-c.beat:
			if c.server.moved(w.sent.at) {
				select {
				case c.server.turns <- struct{}{}:
					pending = false
					frames, shared, err = w.next()
				case <-ctx.Done():
				}
			}
			if len(frames)+len(shared) == 0 {
				shared = [][]byte{leaderBeat}
			}
		case <-tick:
			// What can wait goes with the heartbeat. An idle session, too, reads on: it would
			// keep every round since the one that it has read.
			if pending = pending || c.server.moved(w.sent.at); pending {
				select {
				case c.server.turns <- struct{}{}:
					pending = false
					frames, shared, err = w.next()
				default: // a heartbeat waits for nothing
				}
			}
			if len(frames)+len(shared) == 0 {
				shared = [][]byte{leaderBeat}
			}
		case f := <-c.out:
			frames = []leaderFrame{f}
		case <-c.asked.ready:
			shared = c.asked.take()
		case <-c.woken:
			pending = pending || !w.postpone()
		case turn <- struct{}{}:
			pending = false
			frames, shared, err = w.next()
		}
		if err != nil {
			return err
		}
		if w.beats != beats {
			beats = w.beats
			ticker.Reset(beats.interval())
		}
		if len(frames)+len(shared) == 0 {
			continue
		}
		if err := c.delivery.send(shared, frames); err != nil {
			return fmt.Errorf("send to node %s: %w", c.nodeID, err)
		}
	}
}

// writer makes the states that a session sends.
type writer struct {
	*conn
	beats   timing
	sent    subscription
	commits uint64
	// acknowledged is the generation that the node was last asked to acknowledge.
	acknowledged uint64
	// postponed is the round up to which changes wait for a heartbeat; nil if none do.
	postponed *round
}

// next returns the frames that bring the node to the latest round, and gives back the turn.
func (w *writer) next() (frames []leaderFrame, shared [][]byte, err error) {
	first := w.sent.at == nil
	frames, shared, index, generation, err := w.compile(&w.sent)
	w.postponed = nil
	<-w.server.turns
	if err != nil || w.sent.at == nil { // the first round wakes this session
		return nil, nil, err
	}
	if r := w.timing(); r != w.beats {
		w.beats = r
		frames = append(frames, leaderFrame{Heartbeat: r.period, Interval: r.longer, Metered: r.metered})
	}
	if len(frames)+len(shared) == 0 && !first {
		w.acknowledged = generation
		w.progress.skips(generation)
		w.server.progress.Notify()
		return nil, nil, nil
	}
	w.commits++
	quiet := !first && generation == w.acknowledged
	frames = append(frames, leaderFrame{Commit: &commit{Index: index, Number: w.commits, Quiet: quiet}})
	if !quiet {
		w.acknowledged = generation
		w.progress.sends(w.commits, generation)
	}
	if w.beats.metered {
		return nil, squeeze(shared, frames), nil
	}
	return frames, shared, nil
}

// leaderBeat is the most frequent frame.
var leaderBeat = encode(leaderFrame{Beat: true})

// buffers are as large as TLS records may be. Sessions have one only
// while they write.
var buffers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, 16<<10) }}

// writeAll writes encoded frames, then others.
func writeAll(w io.Writer, encoded [][]byte, frames []leaderFrame) error {
	b := buffers.Get().(*bufio.Writer)
	b.Reset(w)
	defer func() {
		b.Reset(nil)
		buffers.Put(b)
	}()
	for _, data := range encoded {
		if _, err := b.Write(data); err != nil {
			return err
		}
	}
	enc := json.NewEncoder(b)
	for i := range frames {
		if err := enc.Encode(&frames[i]); err != nil {
			return err
		}
	}
	return b.Flush()
}
