package session

import (
	"context"
	"sync"
	"time"

	"shoal/internal/api"
	"shoal/internal/notify"
)

// Waking a goroutine and a timer for each node would cost the leader more than the messages
// do. So a few goroutines compile and send the states of all sessions, and one sends all
// heartbeats, which thus wait for no state. None of them waits for a node: see delivery.

// senders has the sessions that have to look for changes, in the order in which they were woken.
type senders struct {
	mu    sync.Mutex
	queue []*conn
	ready notify.Chan
}

// turn is a session's state among the senders, under their lock.
type turn struct {
	woken bool
	// busy is set while the session is in the queue, is served, or its last state is not on
	// its way yet. Changes that come meanwhile are sent together.
	busy bool
}

// wake has sessions look for changes.
func (s *senders) wake(sessions ...*conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range sessions {
		c.turn.woken = true
		s.enqueue(c)
	}
}

// done ends a session's turn.
func (s *senders) done(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.turn.busy = false
	s.enqueue(c)
}

func (s *senders) enqueue(c *conn) {
	if c.turn.busy || !c.turn.woken {
		return
	}
	c.turn.busy = true
	s.queue = append(s.queue, c)
	s.ready.Notify()
}

// next returns the session whose turn it is; nil if none waits.
func (s *senders) next() *conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue) == 0 {
		return nil
	}
	c := s.queue[0]
	s.queue[0], s.queue, c.turn.woken = nil, s.queue[1:], false
	if len(s.queue) > 0 {
		s.ready.Notify() // for another goroutine
	}
	return c
}

// run serves sessions until ctx ends. Several may run.
func (s *senders) run(ctx context.Context) error {
	for ctx.Err() == nil {
		if c := s.next(); c != nil {
			c.writer.write()
			continue
		}
		select {
		case <-ctx.Done():
		case <-s.ready:
		}
	}
	return ctx.Err()
}

// clear forgets sessions that have ended.
func (s *senders) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue = nil
}

// sendHeartbeats sends them to all nodes until ctx ends.
func (s *Server) sendHeartbeats(ctx context.Context) error {
	feed := s.cfg.Store.Watch(api.KindCluster)
	defer feed.Close()
	step := timing{period: s.heartbeat()}.interval()
	ticker := time.NewTicker(step)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-feed.Ready():
			feed.Take()
			if now := (timing{period: s.heartbeat()}).interval(); now != step {
				step = now
				ticker.Reset(step)
			}
		case <-ticker.C:
			soon := clock() + int64(step/10) // the last one may have been a little late
			for _, c := range s.all() {
				if t := c.told.Load(); t != nil && !t.metered && c.lastSent.Load()+int64(t.interval()) <= soon {
					c.heartbeat()
				}
			}
		}
	}
}

// leaderBeat is the most frequent message.
var leaderBeat = message{encoded: [][]byte{encode(leaderFrame{Beat: true})}}

// heartbeat sends one. Changes that could wait are sent in its place: an idle session, too,
// has to read on, or it would keep every round since the one that it has read. If the senders
// have not come to that by the next call, the heartbeat does not wait any longer.
func (c *conn) heartbeat() {
	if end, _, _ := c.server.latest(); end != nil && end.round != c.at.Load() && !c.heartbeatDue.Swap(true) {
		c.server.senders.wake(c)
		return
	}
	c.lastSent.Store(clock())
	if !c.delivery.busy() {
		c.delivery.send(leaderBeat)
	}
}
