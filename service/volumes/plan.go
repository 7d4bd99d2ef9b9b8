// Package volumes looks after the volumes that have a home: it finds their data, moves them, keeps their
// copies up to date and backs them up. It runs only on the leader.
//
// plan decides: it is a pure function of the state, the time, and the results of the work that it asked
// for. The Controller stores its changes, and has the nodes do that work.
package volumes

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// work is a job for one node, or a question to several.
type work struct {
	// key names it. It goes on, and its result is kept, for as long as each plan asks for this key.
	key    string
	nodeID string
	job    api.VolumeJob
	// patience is for how long a job is repeated that fails because a node cannot be reached.
	patience time.Duration
	routine  bool // it waits while its node has others like it

	// about is the volume that a question is about, to nodeID or, without one, to all nodes.
	about string
	// inventory is set for the question what a node has of all volumes.
	inventory bool
	// again is after how long the work is done again, if it is still asked for.
	again time.Duration
}

// result is what work came to.
type result struct {
	api.JobResult
	facts map[string]api.VolumeFacts // by the node that answered
	// inventory is nil if the node has not answered.
	inventory *api.NodeVolumes
	err       error
	at        time.Time
}

// planner holds a plan while it is made. The volumes of its survey are as they will be.
type planner struct {
	*Survey
	results map[string]result
	now     time.Time
	leading time.Time // since when this manager leads
	newID   func() string

	inventories inventories

	work    []work
	deleted map[*Use]bool
	// together are volumes whose changes are stored all or not at all.
	together []Group
	wake     time.Time // when to plan again even if nothing changes; zero: never
}

// plan decides what has to change, and what nodes have to do.
func plan(v *store.View, results map[string]result, now, leading time.Time, newID func() string) *planner {
	p := &planner{Survey: NewSurvey(v), results: results, now: now.UTC(), leading: leading, newID: newID, deleted: map[*Use]bool{}}
	p.inventories = p.takeInventories()
	operations, grouped := map[string]int{}, map[*Use]bool{}
	for _, u := range p.Volumes {
		u.Follow()
		if op := u.Operation; op != nil && op.Kind != api.OperationBackup {
			if _, known := operations[op.ID]; !known {
				operations[op.ID] = len(p.together)
				p.together = append(p.together, nil)
			}
			i := operations[op.ID]
			p.together[i], grouped[u] = append(p.together[i], u), true
		}
	}
	for _, u := range p.Volumes {
		if !grouped[u] {
			g := slices.DeleteFunc(GroupOf(u), func(o *Use) bool { return grouped[o] })
			for _, o := range g {
				grouped[o] = true
			}
			p.together = append(p.together, g)
		}
	}
	for i, g := range p.together {
		if i < len(operations) {
			p.relocate(g)
		} else {
			p.maintain(g)
		}
		for _, u := range g {
			p.tidy(u, g)
		}
	}
	return p
}

// maintain plans for volumes that stay where they are.
func (p *planner) maintain(g Group) {
	for _, u := range g {
		switch {
		case u.State != api.VolumeReady || u.Home == "":
		case u.Unverified && (p.Up(u.Home) || len(u.Conflict) > 0):
			u.unverify(p.now)
		default:
			p.check(u)
		}
	}
	if g.isLocated() {
		if p.failOver(g) {
			return
		}
		if !g.awaitsPartner() {
			p.copies(g)
		}
	}
	for _, u := range g {
		switch u.State {
		case api.VolumeLocating:
			p.locate(u)
			if len(u.Users) == 0 && u.Home == "" {
				p.release(u)
			}
		case api.VolumeRemoving:
			p.remove(u)
		default:
			p.confirm(u)
			p.identify(u, g)
			p.backUp(u)
			p.release(u)
		}
	}
}

// isLocated reports whether the volumes have a home, and so have all volumes that their tasks mount, too.
// Otherwise the group is not complete, and its settings are unknown.
func (g Group) isLocated() bool {
	locating := func(u *Use) bool { return u.State == api.VolumeLocating }
	return !slices.ContainsFunc(g, func(u *Use) bool {
		return u.State != api.VolumeReady || u.Home == "" || slices.ContainsFunc(u.with, locating)
	})
}

// Follow takes over what services and tasks say about a volume.
func (u *Use) Follow() {
	var ids []string
	for _, svc := range u.Users {
		ids = append(ids, svc.ID)
	}
	slices.Sort(ids)
	if !slices.Equal(ids, u.Services) {
		// While no service had it, the user may have removed or replaced the engine's volume.
		unused := !slices.ContainsFunc(ids, func(id string) bool { return slices.Contains(u.Services, id) })
		if len(ids) > 0 && unused && u.Operation == nil && u.State != api.VolumeRemoving {
			u.Edit().State = api.VolumeLocating
		}
		u.Edit().Services = ids
	}
	if u.labels != nil && !maps.Equal(u.labels, u.SpecLabels) {
		u.Edit().Labels, u.SpecLabels = relabel(u.Labels, u.SpecLabels, u.labels), u.labels
	}
	if u.State != api.VolumeReady || u.Operation != nil && u.Operation.Kind != api.OperationBackup {
		return
	}
	if u.Home == "" && slices.ContainsFunc(u.Tasks, placed) { // while the volume got its record, or lost its home
		u.Edit().State = api.VolumeLocating
		return
	}
	for _, t := range u.Tasks {
		// A short job is never seen running.
		if u.Fresh && t.NodeID == u.Home && t.Status.State == swarm.TaskStateComplete && u.Outcome != nil && t.Status.Timestamp.After(u.Outcome.At) {
			u.Edit().Fresh = false
		}
		if t.NodeID != u.Home || !atWork(t, u.Home) || t.Status.ContainerStatus == nil || t.Status.ContainerStatus.PID == 0 {
			continue
		}
		if !u.Created {
			u.Edit().Created = true
		}
		if u.Fresh && t.Status.State == running {
			u.Edit().Fresh = false
		}
	}
}

// relabel applies the differences between two sets of labels to a third.
func relabel(labels, was, is map[string]string) map[string]string {
	out := map[string]string{}
	for name, value := range labels {
		_, had := was[name]
		if _, has := is[name]; has || !had {
			out[name] = value
		}
	}
	for name, value := range is {
		if old, had := was[name]; !had || old != value {
			out[name] = value
		}
	}
	return out
}

// Edit returns the volume for writing, with lists of its own. The stored object is not changed.
func (u *Use) Edit() *api.Volume {
	if u.Volume == u.stored {
		u.Volume = api.Clone(u.stored)
		u.Copies, u.Former = slices.Clone(u.Copies), slices.Clone(u.Former)
	}
	return u.Volume
}

// Changed reports whether the volume differs from the stored one.
func (u *Use) Changed() bool { return u.Volume != u.stored && !reflect.DeepEqual(u.Volume, u.stored) }

// explain sets why a volume stays as it is.
func (u *Use) explain(problem string) {
	if u.Problem != problem {
		u.Edit().Problem = problem
	}
}

// do asks for work, and returns its result if it is done.
func (p *planner) do(w work) (r result, done bool) {
	p.work = append(p.work, w)
	r, done = p.results[w.key]
	return r, done
}

// ask returns what a node finds of a volume, or all nodes without one. purpose is part of the key.
func (p *planner) ask(nodeID, volume string, again time.Duration, purpose ...string) (map[string]api.VolumeFacts, bool) {
	r, done := p.do(work{key: key(append(purpose, "ask", nodeID, volume)...), nodeID: nodeID, about: volume, again: again})
	return r.facts, done
}

func key(parts ...string) string { return strings.Join(parts, " ") }

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

// due reports whether some time has passed since another, and has the next plan made then if not. A time
// in the future is over: the clock was set back.
func (p *planner) due(since time.Time, after time.Duration) bool {
	at := since.Add(after)
	if !at.After(p.now) || since.Sub(p.now) > clockSkew {
		return true
	}
	if p.wake.IsZero() || at.Before(p.wake) {
		p.wake = at
	}
	return false
}

// clockSkew is by how much the clocks of two leaders may differ without either being wrong.
const clockSkew = time.Minute

// jobVolumes returns the volumes of a group for a job.
func (g Group) jobVolumes() (out []api.JobVolume) {
	for _, u := range g {
		out = append(out, api.JobVolume{Name: u.Name, Labels: u.Labels, Data: u.Data})
	}
	return out
}
