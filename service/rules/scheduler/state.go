// Package scheduler chooses nodes for tasks. It is a plain data structure that its owner keeps in sync with
// the store. It does no I/O and does not depend on time.
//
// Nodes are kept sorted by load, and a scheduling pass reads that order only as far as needed. Placing one
// more task costs about log(nodes), plus one check per pass for each node that rejects the task.
package scheduler

import (
	"cmp"

	"github.com/docker/docker/api/types/swarm"
	"github.com/tidwall/btree"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// State holds the scheduler's view of the nodes and of the load that their tasks cause.
type State struct {
	nodes map[string]*node
	order *btree.BTreeG[rank] // all nodes, least busy first
	loads map[string]*load    // keyed by task ID
	// services holds the nodes that have wanted tasks, keyed by service ID and node ID.
	services map[string]map[string]*node
	needs    map[string]*need // the resource usage that most tasks of a service share, keyed by service ID
}

// node is a node together with the total resource usage of its tasks.
type node struct {
	*api.Node
	cpus, memory int64          // reserved by tasks
	tasks        int            // number of tasks that have not exited
	generic      generic        // the generic resources that tasks use
	ports        map[Port]int   // the host-mode ports that tasks use
	services     map[string]int // number of wanted tasks per service ID
	// latest is the resource usage record (load) of the task that was most recently added to this node. It is
	// kept so that the next task can share the record if its usage is equal.
	latest *load
}

// load is one task's contribution to the usage of its node. There may be a million tasks, so tasks that are
// added to a node consecutively share one load if it is equal. A load is immutable.
type load struct {
	node   *node
	need   *need
	wanted bool // the task should run
}

// need is the set of resources that a task uses on its node. The tasks of a service share one need, unless
// they use ports or generic resources.
type need struct {
	serviceID    string
	cpus, memory int64
	ports        []Port
	generic      []swarm.GenericResource
}

// share deduplicates the record of a task's resource requirements (need) to save memory. It returns the
// record that the service's other tasks already use if that record equals n, and a new record otherwise.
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

// rank orders nodes by number of tasks, then by reserved memory and reserved CPUs, and finally by ID, so that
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

// SetNode adds or updates a node. Call it before calling SetTask for the node's tasks, because SetTask
// ignores tasks on unknown nodes.
func (s *State) SetNode(n *api.Node) {
	if known, ok := s.nodes[n.ID]; ok {
		known.Node = n
		return
	}
	added := &node{Node: n, ports: map[Port]int{}, services: map[string]int{}}
	s.nodes[n.ID] = added
	s.order.Set(added.rank())
}

// Node returns the node with the given ID as it was last set, or nil if it is unknown.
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
	if n.tasks > 0 { // Usually the tasks have already been moved, so this scan is rare.
		for task, l := range s.loads {
			if l.node == n {
				s.RemoveTask(task)
			}
		}
	}
	s.order.Delete(n.rank())
	delete(s.nodes, id)
}

// SetTask records the current state of a task. r is the task's revision, or nil if it is unknown. SetTask
// reports whether resources on a node were freed.
func (s *State) SetTask(t *api.Task, r *api.Revision) (freed bool) {
	n, known := s.nodes[t.NodeID]
	if !known || api.Terminal(t.Status.State) {
		return s.RemoveTask(t.ID)
	}
	// A task that is about to resume keeps counting, because otherwise the node could exceed the limit of
	// tasks per node. While the node is DOWN, the task must not count, because that would keep its
	// replacement out of its zone.
	wanted := Wanted(t) || t.MayResume() && n.Status.State != swarm.NodeStateDown
	old, existed := s.loads[t.ID]
	if existed && old.node == n && old.wanted == wanted {
		// Assign the entry again, so that the map key shares its memory with the ID in the store instead of
		// the ID in the plan that created the task.
		s.loads[t.ID] = old
		return false // Nothing has changed, because all revisions that a task can have reserve the same resources.
	}
	uses := need{serviceID: t.ServiceID, generic: t.Generic}
	if t.OneOff != nil {
		uses.serviceID = "" // A one-off task is not a replica, so it does not count toward the service's tasks on the node.
	}
	if r != nil {
		uses.cpus, uses.memory = reservedBy(t, r)
		uses.ports = hostPorts(r)
	}
	l := load{node: n, need: s.share(uses), wanted: wanted}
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

// shift adds a load to its node if sign is 1, or subtracts it if sign is -1, and updates the node's position
// in the order.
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
