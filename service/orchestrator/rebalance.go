package orchestrator

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// Move is a task that would be better placed on another node.
type Move struct {
	Task     *api.Task
	From, To string // node IDs
}

// Balance returns the task moves that spread the services, individually and together, as if they were
// scheduled now. It never moves a task to a node that is only equally good, and never moves a task twice, so
// a second call finds nothing to move. It moves only tasks that are serving, and only for services with no
// other change in progress.
func Balance(v *store.View, services []*api.Service) (moves []Move) {
	s := nodesOf(v)
	for _, of := range services {
		if !Movable(of) {
			continue
		}
		r, ok := v.Revisions.Get(of.Revision)
		if !ok {
			continue
		}
		q, err := request(v, r)
		if err != nil {
			continue // no task of this service can be scheduled on any node
		}
		tasks := movableTasks(v, of)
		// Tasks on the nodes with the most tasks are moved first.
		slices.SortFunc(tasks, func(a, b *api.Task) int {
			return cmp.Or(cmp.Compare(s.Tasks(b.NodeID), s.Tasks(a.NodeID)), b.CreatedAt.Compare(a.CreatedAt), cmp.Compare(a.ID, b.ID))
		})
		for _, t := range tasks {
			if to, better := s.BetterNode(q, t, r); better {
				moves = append(moves, Move{Task: t, From: t.NodeID, To: to})
			}
		}
	}
	return moves
}

// Movable reports whether tasks of a service may be moved to other nodes now. The service must be replicated
// and must have no other change in progress.
func Movable(s *api.Service) bool {
	if api.Global(s.Spec.Mode) || api.Job(modeOf(s)) || s.Settings().Stopped || isSidecar(&s.Spec) {
		return false
	}
	return !s.Rollout().Busy()
}

func movableTasks(v *store.View, s *api.Service) (out []*api.Task) {
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if !(&task{Task: t}).serves() || t.Revision != s.Revision || t.Leave || v.StaysOnDownNode(t) {
			continue
		}
		if pin := pinOf(v, s, &s.Spec, t.Slot); len(pin.volumes)+len(pin.logs) == 0 {
			out = append(out, t)
		}
	}
	return out
}

// nodesOf builds the scheduler's state from the store.
func nodesOf(v *store.View) *scheduler.State {
	s := scheduler.New()
	for n := range v.Nodes.All() {
		s.SetNode(n)
	}
	for t := range v.Tasks.All() {
		r, _ := v.Revisions.Get(t.Revision)
		s.SetTask(t, r)
	}
	return s
}

// moving selects which of the tasks marked for rebalancing may move now. Moves follow the parallelism and
// delay of the service's update config, and no task moves during an update. The replacement of a task starts
// before the task stops, as when a node is drained.
func (p *movePlanner) moving() map[*task]bool {
	leaving := map[*task]bool{}
	if p.updating() {
		return leaving
	}
	c := p.config()
	room := len(p.slots)
	if c.Parallelism > 0 {
		room = int(min(c.Parallelism, uint64(room)))
	}
	var want []*task
	for _, s := range p.slots {
		all := s.wanted()
		i := slices.IndexFunc(all, func(t *task) bool { return t.Leave && t.serves() })
		switch {
		case i >= 0 && len(all) > 1:
			leaving[all[i]] = true
			room--
		case i >= 0:
			want = append(want, all[i])
		case p.justMoved(s, c):
			room--
		}
	}
	for _, t := range want[:max(0, min(room, len(want)))] {
		leaving[t] = true
	}
	return leaving
}

// justMoved reports whether the task of a slot moved to another node so recently that the next move must
// still wait for the update delay.
func (p *serviceView) justMoved(s *slot, c swarm.UpdateConfig) bool {
	moved := slices.ContainsFunc(s.tasks, func(t *task) bool { return t.Leave && !t.wanted() })
	if !moved || c.Delay == 0 {
		return false
	}
	for _, t := range s.wanted() {
		if !t.running() {
			continue
		}
		if free, waits := p.periodEnd(p.runningSince(t.ID), c.Delay); waits {
			p.replanAt(free)
			return true
		}
	}
	return false
}

// cancelMove cancels the move of a task to another node. The task keeps running on its current node.
func (p *movePlanner) cancelMove(s *slot, t *task) {
	t.outgoing = false
	for _, next := range s.wanted() {
		if next != t {
			next.stop()
		}
	}
	t.edit().Leave = false
}
