package session

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"shoal/internal/api"
	"shoal/internal/link"
)

// A question goes to all nodes at once, and they answer in the stream. Creating a service
// asks every node about its ports and its images: a call for each of them, answered by a
// request, would cost the leader several times more.

// Questions wait a moment for others, as each message costs the leader more than what is in
// it. The more nodes there are, the longer.
const (
	askPerNode  = 2500 * time.Nanosecond
	maxAskDelay = 5 * time.Millisecond
)

// maxAnswer bounds the answer to a question, in bytes.
const maxAnswer = 512 << 10

// nodeAnswer is a node's answer to a question.
type nodeAnswer struct {
	ID string
	callStatus
	Value json.RawMessage `json:",omitempty"`
}

// Answer is what a node answered to a question.
type Answer struct {
	Value json.RawMessage
	Err   error
}

// Ask runs a method, which must write one JSON value, on all connected nodes, or only on
// some. Those that have not answered when ctx ends have an error.
func (s *Server) Ask(ctx context.Context, method string, args any, only ...string) (map[string]Answer, error) {
	raw, err := json.Marshal(args)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", method, err)
	}
	id, q := api.NewID(), &question{answers: map[string]Answer{}, waiting: map[string]*conn{}, done: make(chan struct{})}
	m := message{encoded: [][]byte{encode(leaderFrame{Call: &call{ID: id, Method: method, Args: raw, Inline: true}})}}
	s.questions.add(id, q) // before the sessions are read: one that ends then answers
	defer s.questions.remove(id)
	asked := map[string]bool{}
	for _, nodeID := range only {
		asked[nodeID] = true
	}
	s.mu.Lock()
	open := make([]*conn, 0, len(s.sessions))
	for nodeID, c := range s.sessions {
		if len(only) == 0 || asked[nodeID] {
			open = append(open, c)
		}
	}
	q.expect(open, only)
	s.mu.Unlock()
	if len(open) == 0 {
		return q.answers, nil
	}
	for _, c := range open {
		c.delivery.add(m)
	}
	time.Sleep(min(time.Duration(len(open))*askPerNode, maxAskDelay))
	for _, c := range open {
		c.delivery.flush()
	}
	select {
	case <-q.done:
	case <-ctx.Done():
	}
	return q.end(ctx), nil
}

// Delay returns how much longer than in a LAN it may take until all connected nodes, or only
// some, have answered a question.
func (s *Server) Delay(only ...string) time.Duration {
	if len(only) == 0 {
		only = s.Connected()
	}
	var slowest link.Link
	for _, id := range only {
		slowest = link.Slower(slowest, s.cfg.Hosts.Link(id))
	}
	return slowest.Stall(2)
}

// question collects the answers to a question.
type question struct {
	mu      sync.Mutex
	answers map[string]Answer // by node
	waiting map[string]*conn  // of nodes that have not answered
	done    chan struct{}     // closed when there are none
}

// expect waits for sessions, and answers for nodes that have none.
func (q *question) expect(open []*conn, nodeIDs []string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, c := range open {
		q.waiting[c.nodeID] = c
	}
	for _, nodeID := range nodeIDs {
		if q.waiting[nodeID] == nil {
			q.answers[nodeID] = Answer{Err: notConnected(nodeID)}
		}
	}
}

// put records the answer of a session, which counts once.
func (q *question) put(c *conn, a Answer) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.waiting[c.nodeID] != c {
		return
	}
	q.answers[c.nodeID] = a
	if delete(q.waiting, c.nodeID); len(q.waiting) == 0 {
		close(q.done)
	}
}

// end returns the answers. Later ones are ignored.
func (q *question) end(ctx context.Context) map[string]Answer {
	q.mu.Lock()
	defer q.mu.Unlock()
	for nodeID := range q.waiting {
		q.answers[nodeID] = Answer{Err: fmt.Errorf("node %s did not answer: %w", nodeID, ctx.Err())}
	}
	clear(q.waiting)
	return q.answers
}

// questions are those that wait for answers, by ID.
type questions struct {
	mu   sync.Mutex
	open map[string]*question
}

func (qs *questions) add(id string, q *question) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if qs.open == nil {
		qs.open = map[string]*question{}
	}
	qs.open[id] = q
}

func (qs *questions) remove(id string) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	delete(qs.open, id)
}

func (qs *questions) answer(c *conn, a *nodeAnswer) {
	qs.mu.Lock()
	q := qs.open[a.ID]
	qs.mu.Unlock()
	if q == nil {
		return // too late
	}
	answer := Answer{Value: a.Value}
	if a.Error != "" {
		answer.Err = a.err()
	}
	q.put(c, answer)
}

// drop answers for a node whose session has ended.
func (qs *questions) drop(c *conn) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	for _, q := range qs.open {
		q.put(c, Answer{Err: c.lost()})
	}
}
