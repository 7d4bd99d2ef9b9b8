package volumes

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// confirm asks the home node whether the volume has data. This is needed because a task may exit before it is
// reported as running.
func (p *planner) confirm(u *Use) {
	if u.Created || u.Operation != nil || !p.Nodes.Up(u.Home) || slices.ContainsFunc(u.Tasks, func(t *api.Task) bool { return atWork(t, u.Home) }) {
		return
	}
	if facts, _ := p.ask(u.Home, u.Name, lookAgain, "confirm", stamp(u.lastTaskUpdate())); facts[u.Home].HasData {
		u.Edit().Created = true
	}
}

// lastTaskUpdate returns when a task on the home node last changed. In the key of a query, it repeats the query after each change.
func (u *Use) lastTaskUpdate() (last time.Time) {
	for _, t := range u.Tasks {
		if t.NodeID == u.Home && t.UpdatedAt.After(last) {
			last = t.UpdatedAt
		}
	}
	return last
}

// release unpins a volume from a home node that has no data of it, so that a service that cannot run on that
// node need not wait for the node. It also deletes the record of an empty volume that no service uses.
func (p *planner) release(u *Use) {
	if u.Operation != nil || slices.ContainsFunc(u.Tasks, func(t *api.Task) bool { return t.NodeID != "" && !ended(t) }) {
		return
	}
	waiting := slices.IndexFunc(u.Tasks, func(t *api.Task) bool { return !ended(t) && t.Status.Err != "" && !t.NotBefore.After(t.UpdatedAt) })
	forgettable := len(u.Users) == 0 && len(u.Copies)+len(u.Former) == 0 && u.Backup == nil
	switch {
	case u.Home == "":
		p.deleted[u] = forgettable && p.due(u.UpdatedAt, keepEmpty)
	case !p.Nodes.Up(u.Home):
	case waiting >= 0 && u.Lost == "":
		facts, _ := p.ask(u.Home, u.InspectName(), lookAgain, "release", u.Tasks[waiting].ID)
		f, answered := facts[u.Home]
		staysForReplica := u.hasCopy() && !f.Exists // Locating the volume would give it the same home again, without end.
		if answered && !f.HasData && p.Locator.LossAtHome(u, f) == "" && !staysForReplica {
			u.Edit().State = api.VolumeLocating
		}
	case forgettable && !p.Locator.mayHaveMoved(u):
		facts, _ := p.ask(u.Home, u.InspectName(), lookAgain, "forget", stamp(u.UpdatedAt))
		f, answered := facts[u.Home]
		p.deleted[u] = answered && !f.HasData && f.Lost == "" && p.due(u.UpdatedAt, keepEmpty)
	}
}
