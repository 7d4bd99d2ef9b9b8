package session

import (
	"maps"
	"slices"
	"sync"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// A task that must stop only gets its stop signal when no node sends new connections to it anymore
// (connection draining). Nodes acknowledge the state that they have applied. Until all nodes have
// acknowledged, the task's own node sees the task as draining. This information exists only in the leader's
// memory, so a new leader assumes that every running task that is in no endpoint is still draining, and waits
// for new acknowledgments. The task's own node limits how long it waits, so a leader failure cannot delay a
// stop beyond that limit; see package task.

// tables is the leader's view of the nodes' load balancing tables. A value is never modified, only replaced,
// because sessions read it concurrently.
type tables struct {
	endpoints endpoints
	// generation counts the changes that removed tasks from the endpoints.
	generation uint64
	// held lists the tasks that some node may still send connections to. For each task, it stores the first
	// version (generation) of the load balancing tables that no longer contains the task.
	held map[string]uint64
	// oldest is the lowest generation in held. It is cached because every acknowledgment from a node is
	// compared with it.
	oldest uint64
}

// refresh returns a copy of the tables with new endpoints. left lists the tasks that were removed from the
// endpoints and now start connection draining.
func (t tables) refresh(v *store.View, now endpoints, left []string, all bool) tables {
	next := tables{endpoints: now, generation: t.generation, held: t.held, oldest: t.oldest}
	if all {
		// A new leader does not know which nodes have already removed a task from their load balancers, so it
		// drains all running tasks that are in no endpoint. That includes the tasks of a removed service, which
		// may not have been told to stop yet.
		for task := range v.Tasks.All() {
			isBackend := now.get(task.ServiceID).serves(task.ID)
			if !isBackend && task.Status.State == swarm.TaskStateRunning && len(task.Networks) > 0 {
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
			delete(next.held, id) // The task has exited or was deleted, so it needs no connection draining.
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

// release ends connection draining for the tasks that every node has removed from its load balancer. applied
// is the generation that all nodes have applied. It returns the new tables and the IDs of the released tasks.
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

// draining reports whether a task that must stop may still get new connections, either because some nodes
// have not applied its removal yet, or because the task is still in its service's endpoint.
func (t tables) draining(task *api.Task) bool {
	if !stopping(task) || api.Terminal(task.Status.State) {
		return false
	}
	_, held := t.held[task.ID]
	return held || t.endpoints.get(task.ServiceID).serves(task.ID)
}

// stopping reports whether a task's desired state is shutdown or later.
func stopping(t *api.Task) bool { return !api.Before(t.DesiredState, swarm.TaskStateShutdown) }

// releaseDrained ends connection draining for the tasks that no node sends connections to anymore, and
// notifies the sessions of the nodes that run these tasks.
func (s *Server) releaseDrained(v *store.View) {
	if now := s.now(); len(now.held) == 0 || s.stillBlocked(now.oldest) {
		return
	}
	// Call this outside the lock, because it calls the gossip layer, which may be calling this server at the
	// same time.
	waited := s.nodesToWaitFor(v)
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
			// The sidecars of the task may have been draining with it.
			s.sessions[t.NodeID].wake(ownChange{all: t.Group != nil, tasks: map[string]bool{id: true}})
		}
	}
}

// stillBlocked reports whether the node that was furthest behind at the last check has still not applied the
// given generation. This is a shortcut: most acknowledgments come from other nodes, and checking all nodes
// for each acknowledgment would be quadratic in the number of nodes.
func (s *Server) stillBlocked(generation uint64) bool {
	s.mu.Lock()
	id := s.blocker
	c := s.sessions[id]
	s.mu.Unlock()
	return c != nil && c.progress.applied() < generation && !s.cfg.Hosts.Unreachable(id)
}

// nodesToWaitFor returns the nodes that must acknowledge before a task's connection draining ends. These are
// the nodes with a session, and READY nodes without a session, whose kernels keep using the last load
// balancing tables. Nodes that are DOWN or that gossip reports as unreachable are left out.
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

// progress tracks which of the state updates sent to a node the node has applied.
type progress struct {
	mu    sync.Mutex
	marks []mark // commits that the node has not acknowledged
	done  uint64 // the generation that the node has applied; 0 if none
}

// mark pairs the number of a state update (commit) sent to a node with the version (generation) of the load
// balancing tables that the node has after applying that update.
type mark struct{ number, generation uint64 }

// maxMarks limits the number of unacknowledged commits recorded for a node. A node that does not acknowledge,
// for example because its kernel rejects a change, still receives new commits.
const maxMarks = 64

// sends records that a commit is about to be sent to the node. If the list is full, the newest record is
// replaced. An acknowledgment of the replaced commit then only counts for an older commit, which
// underestimates the node's progress but is safe.
func (p *progress) sends(number, generation uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.marks) == maxMarks {
		p.marks = p.marks[:maxMarks-1]
	}
	p.marks = append(p.marks, mark{number, generation})
}

// skips records that a version (generation) of the load balancing tables contains no changes for the node.
// That version counts as applied as soon as the node has applied the state updates sent earlier.
func (p *progress) skips(generation uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.marks); n > 0 {
		p.marks[n-1].generation = generation
	} else {
		p.done = generation
	}
}

// acknowledges records that the node has applied a commit and all earlier commits.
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
