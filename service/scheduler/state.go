// Package scheduler chooses nodes for tasks. It is a plain data structure that its
// owner keeps in sync with the store; it does no I/O and does not depend on time.
//
// Nodes are sorted by load. A pass reads that order only as far as needed: placing one
// more task costs about log(nodes), plus one check of each node that refuses, once per
// pass.
package scheduler

import (
	"cmp"

	"github.com/docker/docker/api/types/swarm"
	"github.com/tidwall/btree"

	"shoal/internal/api"
)

// State holds the nodes and the load of their tasks.
type State struct {
	nodes map[string]*node
	order *btree.BTreeG[rank] // all nodes, the least busy first
	loads map[string]*load    // by task ID
	// services has the nodes with wanted tasks, by service and node ID.
	services map[string]map[string]*node
	needs    map[string]*need // what most tasks of a service use, by its ID
}

// node is one node with the sum of its tasks.
type node struct {
	*api.Node
	cpus, memory int64          // reserved by tasks
	tasks        int            // that have not ended
	generic      generic        // used by tasks
	ports        map[Port]int   // used by tasks
	services     map[string]int // wanted tasks, by service
	latest       *load          // that a task got, see load
}

// load is what one task contributes to its node. There may be a million, so those that
// come to a node one after the other share it if it is equal. It never changes.
type load struct {
	node   *node
	need   *need
	wanted bool // the task should run
}

// need is what a task uses on its node. Tasks of a service share it, unless they have
// ports or generic resources.
type need struct {
	serviceID    string
	cpus, memory int64
	ports        []Port
	generic      []swarm.GenericResource
}

// share returns the need that tasks of its service have already, if it is equal.
func (s *State) share(n need) *need {
	if len(n.ports)+len(n.generic) > 0 {
		return &n
	}
	known, ok := s.needs[n.serviceID]
	if !ok || known.cpus != n.cpus || known.memory != n.memory {
		known = &n
		s.needs[n.serviceID] = known
	}
	return known
}

// rank orders nodes by tasks, reserved memory and reserved CPUs, then by ID, so that
// the order is deterministic.
type rank struct {
	tasks  int
	memory int64
	cpus   int64
	id     string
}

func (a rank) compare(b rank) int {
	return cmp.Or(cmp.Compare(a.tasks, b.tasks), cmp.Compare(a.memory, b.memory),
		cmp.Compare(a.cpus, b.cpus), cmp.Compare(a.id, b.id))
}

func (n *node) rank() rank { return rank{n.tasks, n.memory, n.cpus, n.ID} }

// New returns a State without nodes.
func New() *State {
	return &State{
		nodes: map[string]*node{},
		order: btree.NewBTreeGOptions(func(a, b rank) bool { return a.compare(b) < 0 }, btree.Options{NoLocks: true}),
		loads: map[string]*load{},

		services: map[string]map[string]*node{},
		needs:    map[string]*need{},
	}
}

// SetNode adds or updates a node. It must be called before SetTask for the node's
// tasks, which ignores those of unknown nodes.
func (s *State) SetNode(n *api.Node) {
	if known, ok := s.nodes[n.ID]; ok {
		known.Node = n
		return
	}
	added := &node{Node: n, ports: map[Port]int{}, services: map[string]int{}}
	s.nodes[n.ID] = added
	s.order.Set(added.rank())
}

// Node returns a node as it was set last; nil if there is none.
func (s *State) Node(id string) *api.Node {
	if n, ok := s.nodes[id]; ok {
		return n.Node
	}
	return nil
}

// RemoveNode removes a node and its tasks.
func (s *State) RemoveNode(id string) {
	n, ok := s.nodes[id]
	if !ok {
		return
	}
	if n.tasks > 0 { // usually they were moved before
		for task, l := range s.loads {
			if l.node == n {
				s.RemoveTask(task)
			}
		}
	}
	s.order.Delete(n.rank())
	delete(s.nodes, id)
}

// SetTask records the current state of a task; r is its revision, or nil if that is
// unknown. It reports whether resources of a node were freed.
func (s *State) SetTask(t *api.Task, r *api.Revision) (freed bool) {
	n, known := s.nodes[t.NodeID]
	if !known || api.Terminal(t.Status.State) {
		return s.RemoveTask(t.ID)
	}
	old, existed := s.loads[t.ID]
	if existed && old.node == n && old.wanted == Wanted(t) {
		// The map then shares the ID with the store, not with the plan that created the task.
		s.loads[t.ID] = old
		return false // reservations are the same in every revision that a task can have
	}
	uses := need{serviceID: t.ServiceID, generic: t.Generic}
	if t.OneOff != nil {
		uses.serviceID = "" // it is no replica: it takes none's place on the node
	}
	if r != nil {
		uses.cpus, uses.memory = reserved(r)
		uses.ports = hostPorts(r)
	}
	l := load{node: n, need: s.share(uses), wanted: Wanted(t)}
	s.set(t.ID, l)
	return existed && old.wanted && !l.wanted
}

// RemoveTask removes a task. It reports whether resources of a node were freed.
func (s *State) RemoveTask(id string) (freed bool) {
	l, ok := s.loads[id]
	if !ok {
		return false
	}
	s.shift(l, -1)
	delete(s.loads, id)
	return true
}

// Wanted reports whether a task should run, now or soon.
func Wanted(t *api.Task) bool {
	return t.DesiredState == swarm.TaskStateReady || t.DesiredState == swarm.TaskStateRunning
}

func (s *State) set(taskID string, l load) {
	if old, ok := s.loads[taskID]; ok {
		s.shift(old, -1)
	}
	n := l.node
	if n.latest == nil || *n.latest != l {
		n.latest = new(l)
	}
	s.shift(n.latest, 1)
	s.loads[taskID] = n.latest
}

// shift adds a load to its node, or subtracts it, and updates the order.
func (s *State) shift(l *load, sign int) {
	n := l.node
	s.order.Delete(n.rank())
	n.add(l, sign)
	s.order.Set(n.rank())
	service := l.need.serviceID
	if n.services[service] > 0 {
		if s.services[service] == nil {
			s.services[service] = map[string]*node{}
		}
		s.services[service][n.ID] = n
		return
	}
	delete(s.services[service], n.ID)
	if len(s.services[service]) == 0 {
		delete(s.services, service)
		delete(s.needs, service)
	}
}

func (n *node) add(l *load, sign int) {
	n.tasks += sign
	n.cpus += int64(sign) * l.need.cpus
	n.memory += int64(sign) * l.need.memory
	n.generic.add(l.need.generic, sign)
	for _, p := range l.need.ports {
		n.ports[p] += sign
		if n.ports[p] == 0 {
			delete(n.ports, p)
		}
	}
	if service := l.need.serviceID; l.wanted {
		n.services[service] += sign
		if n.services[service] == 0 {
			delete(n.services, service)
		}
	}
}
