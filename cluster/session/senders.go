package session

import (
	"context"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// Waking a goroutine and a timer for each node would cost the leader more than sending the messages. Instead,
// a few goroutines compute and send the state for all sessions, and one separate goroutine sends all
// heartbeats, so that heartbeats never wait for state updates. None of these goroutines blocks on a slow
// node; see delivery.

// senders is the queue of sessions that must check for changes to send, in the order in which they were woken.
type senders struct {
	mu    sync.Mutex
	queue []*conn
	ready notify.Chan
}

// turn is a session's state in the senders queue. It is guarded by the queue's lock.
type turn struct {
	woken bool
	// busy is true while the session is queued, is being processed, or has a state update that is not being
	// transmitted yet. Changes that arrive in the meantime are sent together in one batch.
	busy bool
}

// wake queues the given sessions so that they check for changes to send.
func (s *senders) wake(sessions ...*conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range sessions {
		c.turn.woken = true
		s.enqueue(c)
	}
}

// done marks a session as processed, and queues it again if it was woken in the meantime.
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

// next removes the next session from the queue and returns it. It returns nil if the queue is empty.
func (s *senders) next() *conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue) == 0 {
		return nil
	}
	c := s.queue[0]
	s.queue[0], s.queue, c.turn.woken = nil, s.queue[1:], false
	if len(s.queue) > 0 {
		s.ready.Notify() // Wake another goroutine to process the remaining sessions.
	}
	return c
}

// run processes queued sessions until ctx is done. Several goroutines may call run concurrently.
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

// clear empties the queue after the sessions have ended.
func (s *senders) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue = nil
}

// sendHeartbeats sends heartbeats to all nodes until ctx is done.
func (s *Server) sendHeartbeats(ctx context.Context) error {
	feed := s.cfg.Store.Watch(api.KindCluster)
	defer feed.Close()
	step := s.heartbeatStep()
	ticker := time.NewTicker(step)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-feed.Ready():
			feed.Take()
		case <-s.timingChanged:
		case <-ticker.C:
			soon := clock() + int64(step/10) // Allow some tolerance, because the previous heartbeat may have been sent slightly late.
			for _, c := range s.all() {
				if t := c.told.Load(); t != nil && !t.metered && c.lastSent.Load()+int64(t.leaderInterval()) <= soon {
					c.heartbeat()
				}
			}
		}
		if now := s.heartbeatStep(); now != step {
			step = now
			ticker.Reset(step)
		}
	}
}

// heartbeatStep returns how often the leader looks for sessions that need a heartbeat.
func (s *Server) heartbeatStep() time.Duration {
	if s.cfg.Store.View().Nodes.Len() == 1 {
		if open := s.all(); len(open) == 1 && open[0].isSparse() {
			return open[0].told.Load().interval()
		}
	}
	return timing{period: s.heartbeat()}.interval()
}

// leaderBeat is the leader's heartbeat. It is encoded in advance because it is the most frequent message. Calling
// encode here would delay the start of every shoal command.
var leaderBeat = message{encoded: [][]byte{[]byte(`{"Beat":true}` + "\n")}}

// heartbeat sends a heartbeat to the node. If there are pending non-urgent changes, they are sent instead.
// Even an idle session must advance through the journal, or it would keep all rounds after its position in
// memory. If the sender goroutines have not processed the session by the next call, a plain heartbeat is sent
// without further delay.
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
