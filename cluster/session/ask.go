package session

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/link"
)

// A question is a method call that the leader sends to all nodes at once, and that the nodes answer inside
// their session streams. For example, creating a service asks every node about its ports and images. Separate
// calls, each answered with an HTTP request, would put several times more load on the leader.

// The leader delays a question briefly so that it can be batched with other questions, because the overhead
// of each message is higher than the cost of its content. The delay grows with the number of nodes.
const (
	askPerNode  = 2500 * time.Nanosecond
	maxAskDelay = 5 * time.Millisecond
)

// maxAnswer is the maximum size in bytes of a node's answer to a question from the leader.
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

// ask runs a remote method on all connected nodes, or only on the nodes listed in the parameter "only". The
// method must write one JSON value. The result has an error for each node that has not answered when ctx is
// canceled.
func (s *Server) ask(ctx context.Context, method string, args any, only ...string) (map[string]Answer, error) {
	raw, err := json.Marshal(args)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", method, err)
	}
	if own := s.withoutQuorum(); own != nil {
		return own.ask(ctx, method, raw, only), nil
	}
	id, q := api.NewID(), &question{answers: map[string]Answer{}, waiting: map[string]*conn{}, done: make(chan struct{})}
	m := message{encoded: [][]byte{encode(leaderFrame{Call: &call{ID: id, Method: method, Args: raw, Inline: true}})}}
	// Register the question before listing the sessions, so that a session that ends in between is recorded
	// as an error.
	s.questions.add(id, q)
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

// Delay returns how much extra time, compared with a LAN, all connected nodes or the listed nodes may need to
// answer a question from the leader.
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
	answers map[string]Answer // keyed by node ID
	waiting map[string]*conn  // sessions of the nodes that have not answered yet
	done    chan struct{}     // closed when all nodes have answered
}

// expect registers the sessions whose answers are awaited, and records an error for each requested node that
// has no session.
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

// put records the answer from a node's session. Only the first answer of each session is used.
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

// end stops waiting and returns the answers received so far. Answers that arrive later are ignored.
func (q *question) end(ctx context.Context) map[string]Answer {
	q.mu.Lock()
	defer q.mu.Unlock()
	for nodeID := range q.waiting {
		q.answers[nodeID] = Answer{Err: fmt.Errorf("node %s did not answer: %w", nodeID, ctx.Err())}
	}
	clear(q.waiting)
	return q.answers
}

// questions holds the leader's questions that are still waiting for answers from nodes, keyed by ID.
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
		return // The answer arrived after the question had ended.
	}
	answer := Answer{Value: a.Value}
	if a.Error != "" {
		answer.Err = a.err()
	}
	q.put(c, answer)
}

// drop records an error in all open questions for a node whose session has ended.
func (qs *questions) drop(c *conn) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	for _, q := range qs.open {
		q.put(c, Answer{Err: c.lost()})
	}
}
