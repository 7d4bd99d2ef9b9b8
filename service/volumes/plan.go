// Package volumes manages the volumes that have a home node (primary). It locates their data, moves them,
// keeps their replicas up to date and backs them up. It runs only on the leader.
//
// The plan function makes all decisions. It is a pure function of the cluster state, the time, and the
// results of the work that earlier plans requested. The Controller stores the planned changes and makes the
// nodes do the work.
package volumes

import (
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// work is a job for one node, or a query to one or more nodes.
type work struct {
	// key identifies the work. The work keeps running, and its result is kept, as long as every plan requests
	// this key.
	key    string
	nodeID string
	job    api.VolumeJob
	// retryTimeout is how long a job is retried while it fails because a node is unreachable.
	retryTimeout time.Duration
	routine      bool // a routine job is queued while its node is busy with other routine jobs

	// about is the name of the volume that a query is about. The query goes to nodeID, or to all nodes if
	// nodeID is empty.
	about string
	// measure is set for a query that asks all nodes for their free space, and for the sizes of these volumes.
	measure []string
	// inventory is set for a query that asks a node for all its volumes.
	inventory bool
	// imageOf is set instead of job. It is the ID of a revision whose image the node downloads.
	imageOf string
	// again is the interval after which the work is repeated, if plans still request it.
	again time.Duration
}

// result is the outcome of a job or query.
type result struct {
	api.JobResult
	facts map[string]api.VolumeFacts // by the ID of the node that answered
	// answers is the result of a query that measures volumes.
	answers api.VolumeAnswers
	// inventory is nil if the node has not answered.
	inventory *api.NodeVolumes
	err       error
	at        time.Time
}

// planner holds the plan for the cluster's volumes while the plan is being made. The volumes in its embedded
// Survey (the list of volumes with their services and tasks) already include the planned changes.
type planner struct {
	*Survey
	results map[string]result
	now     time.Time
	leading time.Time // when this manager became the leader
	newID   func() string

	inventories inventories

	work    []work
	deleted map[*Use]bool
	// together lists the groups of volumes whose changes must be stored atomically.
	together []Group
	wake     time.Time // when to plan again even if nothing changes; zero means never
}

// plan decides how the volume records have to change, and which jobs the nodes have to run.
func plan(v *store.View, results map[string]result, now, leading time.Time, newID func() string) *planner {
	return planSurvey(NewSurvey(v), results, now, leading, newID)
}

// planSurvey makes the plan for the volumes that a survey lists.
func planSurvey(s *Survey, results map[string]result, now, leading time.Time, newID func() string) *planner {
	v := s.view
	p := &planner{Survey: s, results: results, now: now.UTC(), leading: leading, newID: newID, deleted: map[*Use]bool{}}
	p.inventories = p.takeInventories()
	operations, grouped := map[string]int{}, map[*Use]bool{}
	for _, u := range p.Volumes {
		u.Follow()
		u.forgetDroppedMounts(v)
		u.recordWriters(v)
		u.recordHostnames(v)
		if op := u.Operation; op != nil && op.Kind != api.OperationBackup {
			if _, known := operations[op.ID]; !known {
				operations[op.ID] = len(p.together)
				p.together = append(p.together, nil)
			}
			i := operations[op.ID]
			p.together[i], grouped[u] = append(p.together[i], u), true
		}
	}
	// The host paths that an operation leaves change their home node in the same write as its volumes.
	for i, g := range p.together {
		for _, u := range g.HostPathsOn(g[0].Operation.From) {
			if !grouped[u] {
				p.together[i], grouped[u] = append(p.together[i], u), true
			}
		}
	}
	for _, u := range p.Volumes {
		if !grouped[u] {
			g := slices.DeleteFunc(DataOf(u), func(o *Use) bool { return grouped[o] })
			for _, o := range g {
				grouped[o] = true
			}
			p.together = append(p.together, g)
		}
	}
	for i, data := range p.together {
		var g Group
		for _, u := range data {
			switch isRelocating := u.Operation != nil && u.Operation.Kind != api.OperationBackup; {
			case isRelocating:
				g = append(g, u)
			case u.Awaited && u.State != api.VolumeRemoving:
				p.awaitRestore(u)
			case u.IsHostPath():
				p.maintainHostPath(u)
			default:
				g = append(g, u)
			}
		}
		if i < len(operations) {
			p.relocate(g)
		} else if len(g) > 0 && p.adoptFiles(g) {
			p.maintain(g)
		}
		if len(g) > 0 {
			p.standBy(g)
		}
		for _, u := range g {
			p.tidy(u, g)
			p.recordHomeMachine(u)
		}
	}
	return p
}

// maintain plans the routine work for volumes that are not being moved, failed over or restored.
func (p *planner) maintain(g Group) {
	for _, u := range g {
		switch {
		case u.State != api.VolumeReady || u.Home == "":
		case u.Unverified && (p.Nodes.Up(u.Home) || len(u.Conflict) > 0):
			u.unverify(p.now)
		default:
			p.check(u)
		}
	}
	if p.evacuate(g) {
		return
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
			p.identify(u)
			p.backUp(u)
			p.release(u)
		}
	}
}

// isLocated reports whether the group's volumes have a home node, and no other volume that their tasks mount
// is still being located. Otherwise the group may be incomplete, and its settings are unknown.
func (g Group) isLocated() bool {
	locating := func(u *Use) bool { return u.State == api.VolumeLocating }
	return !slices.ContainsFunc(g, func(u *Use) bool {
		return u.State != api.VolumeReady || u.Home == "" || slices.ContainsFunc(u.with, locating)
	})
}

// Follow updates the record of a volume from the services and tasks that use the volume.
func (u *Use) Follow() {
	var ids []string
	for _, svc := range u.Users {
		ids = append(ids, svc.ID)
	}
	slices.Sort(ids)
	if !slices.Equal(ids, u.Services) {
		// While no service used the volume, the user may have removed or replaced the Docker volume on the node.
		unused := !slices.ContainsFunc(ids, func(id string) bool { return slices.Contains(u.Services, id) })
		if len(ids) > 0 && unused && u.Operation == nil && u.State != api.VolumeRemoving {
			u.Edit().State = api.VolumeLocating
		}
		u.Edit().Services = ids
	}
	u.recordMounts()
	if u.State != api.VolumeReady || u.Operation != nil && u.Operation.Kind != api.OperationBackup {
		return
	}
	// a task was scheduled while the volume's record was being created, or while the volume lost its home node
	if u.Home == "" && !u.IsHostPath() && slices.ContainsFunc(u.Tasks, placed) {
		u.Edit().State = api.VolumeLocating
		return
	}
	for _, t := range u.Tasks {
		// A short job may complete without ever being reported as running.
		if u.Fresh && t.NodeID == u.Home && t.Status.State == swarm.TaskStateComplete && u.Outcome != nil && t.Status.Timestamp.After(u.Outcome.At) {
			u.Edit().Fresh = false
		}
		if t.NodeID != u.Home || !atWork(t, u.Home) || t.Status.ContainerStatus == nil || t.Status.ContainerStatus.PID == 0 {
			continue
		}
		if !u.Created && !u.HasAbandonedFilesOf(t) {
			u.Edit().Created = true
		}
		if u.Fresh && t.Status.State == running {
			u.Edit().Fresh = false
		}
	}
}

// Edit returns a modifiable copy of the volume, with its own slices. The stored object is not changed.
func (u *Use) Edit() *api.Volume {
	if u.Volume == u.stored {
		u.Volume = api.Clone(u.stored)
		u.Copies, u.Former = slices.Clone(u.Copies), slices.Clone(u.Former)
	}
	return u.Volume
}

// Changed reports whether the volume differs from the stored one.
func (u *Use) Changed() bool { return u.Volume != u.stored && !reflect.DeepEqual(u.Volume, u.stored) }

// explain records the problem that keeps a volume from making progress.
func (u *Use) explain(problem string) {
	if u.Problem != problem {
		u.Edit().SetProblem(problem, nil)
	}
}

// explainError is like explain, and keeps the reason for the error.
func (u *Use) explainError(err error) {
	if u.Problem != err.Error() {
		u.Edit().SetProblem(err.Error(), api.ErrorReason(err))
	}
}

// do adds a job or query to the plan, and returns its result if it has already finished.
func (p *planner) do(w work) (r result, done bool) {
	p.work = append(p.work, w)
	r, done = p.results[w.key]
	return r, done
}

// ask queries a node for the state of a volume, or all nodes if nodeID is empty. purpose becomes part of the
// work key.
func (p *planner) ask(nodeID, volume string, again time.Duration, purpose ...string) (map[string]api.VolumeFacts, bool) {
	r, done := p.do(work{key: key(append(purpose, "ask", nodeID, volume)...), nodeID: nodeID, about: volume, again: again})
	return r.facts, done
}

func key(parts ...string) string { return strings.Join(parts, " ") }

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

// due reports whether the duration after has passed since the given time. If not, it schedules the next plan
// for that moment. A start time in the future counts as due, because it means that the clock was set back.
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

// clockSkew is the largest difference between the clocks of two leaders that is considered normal.
const clockSkew = time.Minute

// jobVolumes returns the volumes of a group in the form that a job needs.
func (g Group) jobVolumes() (out []api.JobVolume) {
	for _, u := range g {
		v := api.JobVolume{Name: u.Name, Labels: u.Labels, Data: u.Data, Hostnames: u.Hostnames, ScheduledTo: u.ScheduledTo()}
		if u.IsHostPath() {
			v.HostPath = u.HostPath
			v.Within = g.outermostAround(u)
		}
		out = append(out, v)
	}
	return out
}
