package session

import (
	"maps"
	"slices"
	"sync"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// A task that must stop gets its stop signal when no node sends it new connections
// any more (connection draining). Nodes acknowledge what they have applied; until
// all have, the task's own node sees it as draining. Only the leader's memory has
// this state: a new leader treats every task that may be draining as such, and
// waits for new acknowledgments. The task's own node limits how long it waits, so
// that no failure of a leader can delay a stop for longer; see package task.

// tables is the leader's view of what the nodes have in their tables. It is never
// changed, only replaced, because sessions read it concurrently.
type tables struct {
	endpoints endpoints
	// generation counts the changes that removed tasks from the endpoints.
	generation uint64
	// held has the tasks that some node may still send connections to, each with
	// the first generation without it.
	held map[string]uint64
	// oldest is the lowest generation in held. Every acknowledgment is compared with it.
	oldest uint64
}

// refresh returns the tables with other endpoints, which some tasks have left.
func (t tables) refresh(v *store.View, now endpoints, left []string, all bool) tables {
	next := tables{endpoints: now, generation: t.generation, held: t.held, oldest: t.oldest}
	if all {
		// A new leader does not know which nodes have applied the removal of a task
		// that was stopping before.
		for task := range v.Tasks.All() {
			if stopping(task) && task.Status.State == swarm.TaskStateRunning && len(task.Networks) > 0 {
				left = append(left, task.ID)
			}
		}
	}
	if len(left)+len(t.held) == 0 {
		return next
	}
	next.held = maps.Clone(t.held)
	if next.held == nil {
		next.held = map[string]uint64{}
	}
	if len(left) > 0 {
		next.generation++
	}
	for _, id := range left {
		next.held[id] = next.generation
	}
	for id := range next.held {
		if task, ok := v.Tasks.Get(id); !ok || api.Terminal(task.Status.State) {
			delete(next.held, id) // nothing left to stop
		}
	}
	return next.withOldest()
}

func (t tables) withOldest() tables {
	t.oldest = t.generation
	for _, g := range t.held {
		t.oldest = min(t.oldest, g)
	}
	return t
}

// release returns the tables without the tasks that every node has removed, where
// each node has applied this generation.
func (t tables) release(applied uint64) (next tables, released []string) {
	for id, g := range t.held {
		if g <= applied {
			released = append(released, id)
		}
	}
	if len(released) == 0 {
		return t, nil
	}
	next = t
	next.held = maps.Clone(t.held)
	for _, id := range released {
		delete(next.held, id)
	}
	return next.withOldest(), released
}

// draining reports whether a task that must stop may still get new connections:
// from nodes that have not applied its removal, or because it is still in the
// endpoints.
func (t tables) draining(task *api.Task) bool {
	if !stopping(task) || api.Terminal(task.Status.State) {
		return false
	}
	_, held := t.held[task.ID]
	return held || t.endpoints.get(task.ServiceID).serves(task.ID)
}

// stopping reports whether the managers want a task to end.
func stopping(t *api.Task) bool { return !api.Before(t.DesiredState, swarm.TaskStateShutdown) }

// releaseDrained releases the tasks that no node sends connections to any more, and
// wakes their nodes' sessions.
func (s *Server) releaseDrained(v *store.View) {
	if now := s.now(); len(now.held) == 0 || s.stillBlocked(now.oldest) {
		return
	}
	waited := s.nodesToWaitFor(v) // outside the lock: it calls gossip, which may be calling this server
	s.mu.Lock()
	defer s.mu.Unlock()
	applied := s.tables.generation
	for _, id := range waited {
		c := s.sessions[id]
		if c == nil {
			return
		}
		if n := c.progress.applied(); n < applied {
			applied, s.blocker = n, id
		}
	}
	next, released := s.tables.release(applied)
	s.tables = next
	for _, id := range released {
		if t, ok := v.Tasks.Get(id); ok && s.sessions[t.NodeID] != nil {
			s.sessions[t.NodeID].wake(ownChange{tasks: map[string]bool{id: true}})
		}
	}
}

// stillBlocked reports whether the node that was last found to be the furthest behind has
// still not applied a generation. Most acknowledgments are of others, and asking all nodes
// for each would cost by the square of their number.
func (s *Server) stillBlocked(generation uint64) bool {
	s.mu.Lock()
	id := s.blocker
	c := s.sessions[id]
	s.mu.Unlock()
	return c != nil && c.progress.applied() < generation && !s.cfg.Hosts.Unreachable(id)
}

// nodesToWaitFor returns the nodes that must acknowledge: those with a session, and
// those that are READY without one, because their kernels keep the last tables.
// Nodes that are DOWN, or unreachable for gossip, do not count.
func (s *Server) nodesToWaitFor(v *store.View) []string {
	ids := s.Connected()
	connected := make(map[string]bool, len(ids))
	for _, id := range ids {
		connected[id] = true
	}
	for n := range v.Nodes.All() {
		if n.Status.State == swarm.NodeStateReady && !connected[n.ID] {
			ids = append(ids, n.ID)
		}
	}
	return slices.DeleteFunc(ids, s.cfg.Hosts.Unreachable)
}

func (s *Server) now() tables {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tables
}

// progress is how much of what was sent to a node it has applied.
type progress struct {
	mu    sync.Mutex
	marks []mark // commits that the node has not acknowledged
	done  uint64 // the generation that the node has applied; 0 if none
}

// mark is a commit, and the generation that a node has after applying it.
type mark struct{ number, generation uint64 }

// maxMarks bounds the recorded commits of a node that does not acknowledge, for
// example while its kernel refuses a change: such a node still gets new ones.
const maxMarks = 64

// sends records that a commit is about to be sent. If there is no room, it replaces
// the newest record. An acknowledgment of the replaced commit then counts only for
// an older one, which is less but still true.
func (p *progress) sends(number, generation uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.marks) == maxMarks {
		p.marks = p.marks[:maxMarks-1]
	}
	p.marks = append(p.marks, mark{number, generation})
}

// skips records that a generation changes nothing for the node: it has applied that
// with what was sent before.
func (p *progress) skips(generation uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.marks); n > 0 {
		p.marks[n-1].generation = generation
	} else {
		p.done = generation
	}
}

// acknowledges records that the node has applied a commit and those before it.
func (p *progress) acknowledges(number uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.marks) > 0 && p.marks[0].number <= number {
		p.done = p.marks[0].generation
		p.marks = p.marks[1:]
	}
}

func (p *progress) applied() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.done
}
