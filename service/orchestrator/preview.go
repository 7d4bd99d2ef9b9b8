package orchestrator

import (
	"slices"
	"strconv"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// maxDryRunTasks is the maximum number of tasks of one service that a dry run places on nodes.
const maxDryRunTasks = 10_000

// PlannedChange holds a service before and after a change. Old is nil if the service is new, and Next is nil
// if the service is removed. Both are nil if nothing changes.
type PlannedChange struct{ Old, Next *api.Service }

// Preview simulates scheduling for a dry run and writes nothing. It places the tasks of new or changed
// services, one service after the other, as if all tasks that they replace had exited. An old task whose
// replacement fits on no node keeps running and keeps its resources. v is the cluster state after all
// changes.
func Preview(v *store.View, changes []PlannedChange) []api.Preview {
	s := scheduler.New()
	for n := range v.Nodes.All() {
		s.SetNode(n)
	}
	for t := range v.Tasks.All() {
		of, _ := v.Revisions.Get(t.Revision)
		s.SetTask(t, of)
	}
	out, homes := make([]api.Preview, len(changes)), map[string]string{}
	for i, c := range changes {
		switch {
		case c.Next != nil && isSidecar(&c.Next.Spec):
		case c.Next != nil && !IsReplaced(c.Next):
			out[i] = preview(v, s, c, homes)
		case c.Old != nil:
			for t := range v.Tasks.By(store.ByService, c.Old.ID) {
				s.RemoveTask(t.ID)
			}
		}
	}
	previewSidecars(v, s, changes, out)
	return out
}

// IsReplaced reports whether a service is stopped for a replacement, which gets its resources and ports.
func IsReplaced(s *api.Service) bool {
	return s.Spec.Labels[api.ReplacedByLabel] != "" && s.Settings().Stopped
}

// keepsLatestRun reports whether a change to a job keeps the job's latest run instead of starting a new run.
func (c PlannedChange) keepsLatestRun() bool {
	var before uint64
	if c.Old != nil && c.Old.JobStatus != nil {
		before = c.Old.JobStatus.JobIteration.Index
	}
	return c.Next.JobStatus != nil && c.Next.JobStatus.JobIteration.Index == before
}

// startsLater describes when a scheduled job will start, if the change itself does not start the job. It
// returns "" for all other services.
func startsLater(c PlannedChange) string {
	if c.Next.Schedule == nil || !c.keepsLatestRun() {
		return ""
	}
	switch next := NextRun(c.Next); {
	case !Scheduled(&c.Next.Spec):
		return "with its next update, or 'shoal service run'"
	case next.IsZero():
		return "with its first run after 'shoal service start'"
	default:
		return "with its next run, at " + next.Format("2006-01-02 15:04:05 MST")
	}
}

// keptTaskFilter returns a function that reports whether a task of the service is kept, rather than replaced, when
// the change is applied.
func keptTaskFilter(v *store.View, c PlannedChange, constraints []scheduler.Constraint) func(*api.Task) bool {
	next, _ := v.Revisions.Get(c.Next.Revision)
	job := api.Job(c.Next.Spec.Mode)
	return func(t *api.Task) bool {
		if t.Revision == c.Next.Revision {
			return !job || c.keepsLatestRun()
		}
		of, ok := v.Revisions.Get(t.Revision)
		return ok && next != nil && !job && of.SameExceptPlacement(next) && allowed(v, constraints, t)
	}
}

func preview(v *store.View, s *scheduler.State, c PlannedChange, homes map[string]string) (p api.Preview) {
	id, spec := c.Next.ID, &c.Next.Spec
	p.Starts = startsLater(c)
	if p.Starts != "" || c.Old != nil && c.keepsLatestRun() && specs.SameButVolumeSettings(&c.Old.Spec, spec) {
		for t := range v.Tasks.By(store.ByService, id) {
			if scheduler.Wanted(t) && !api.Terminal(t.Status.State) && t.OneOff == nil {
				p.Kept++
			}
		}
		return p
	}
	q, err := request(v, &api.Revision{ServiceID: id, Spec: *spec})
	if err != nil {
		p.Refused = err.Error()
		return p
	}
	var replaced []*api.Task
	blocked := ""
	if c.Old != nil {
		stays := keptTaskFilter(v, c, q.Constraints)
		for t := range v.Tasks.By(store.ByService, id) {
			switch {
			case t.OneOff != nil:
			case !scheduler.Wanted(t) || api.Terminal(t.Status.State):
				s.RemoveTask(t.ID)
			case stays(t):
				p.Kept++
			default:
				replaced = append(replaced, t)
			}
		}
		if u := spec.UpdateConfig; u != nil && u.Order == swarm.UpdateOrderStartFirst {
			blocked = startFirstRefusal(s, q.WithoutApart(), replaced)
		}
		for _, t := range replaced {
			s.RemoveTask(t.ID)
		}
	}
	want := 1
	mode := spec.Mode
	switch {
	case mode.Global != nil || mode.GlobalJob != nil:
		// A global service gets one task on each eligible node, so place as many tasks as the nodes accept.
		q.MaxPerNode, want = 1, v.Nodes.Len()
	case mode.ReplicatedJob != nil:
		_, concurrent := api.JobSize(mode)
		want = int(concurrent)
	default:
		want = api.Replicas(mode)
	}
	global := mode.Global != nil || mode.GlobalJob != nil
	if !global {
		p.Kept = min(p.Kept, want)
	}
	want = min(want, maxDryRunTasks)
	pass := s.Pass(q)
	for n := p.Kept; n < want; n++ {
		t := &api.Task{Meta: api.Meta{ID: id + "/" + strconv.Itoa(n)}, ServiceID: id, DesiredState: swarm.TaskStateRunning}
		node, err := previewPlace(v, s, pass, pinOf(v, c.Next, spec, n+1), t, homes)
		if err != nil {
			if !global || p.Kept+len(p.Nodes) == 0 {
				p.Waiting, p.Why = want-n, err.Error()
			}
			break
		}
		if p.Nodes == nil {
			p.Nodes = map[string]int{}
		}
		p.Nodes[nodeName(v, node)]++
	}
	for _, t := range replaced[:min(p.Waiting, len(replaced))] {
		of, _ := v.Revisions.Get(t.Revision)
		s.SetTask(t, of)
	}
	if p.Waiting == 0 && len(p.Nodes) > 0 {
		p.StopsFirst = blocked
	}
	return p
}

// previewPlace chooses a node for one task in a dry run. homes maps the name of each new volume to the node
// that the dry run has assigned to the volume so far.
func previewPlace(v *store.View, s *scheduler.State, pass *scheduler.Pass, pin pin, t *api.Task, homes map[string]string) (nodeID string, err error) {
	switch {
	case pin.why != "":
		return "", pin.refusal()
	case len(pin.volumes) == 0:
		nodeID, _, err = pass.Place(t)
		return nodeID, err
	}
	for _, vol := range slices.Concat(pin.volumes, pin.group) {
		if pin.nodeID == "" {
			pin.name, pin.nodeID = vol.Name, homes[vol.Name]
		}
	}
	nodeID, _, err = s.PlaceWithVolume(pin.restrict(v, pass.Request()), t)
	for _, vol := range pin.volumes {
		homes[vol.Name] = nodeID
	}
	return nodeID, err
}

// startFirstRefusal returns the reason why no node would accept a new task while the old tasks are still running.
// It returns "" if a node would accept the task.
func startFirstRefusal(s *scheduler.State, q scheduler.Request, old []*api.Task) string {
	for _, t := range old {
		if t.Home == "" {
			return s.Refusal(q)
		}
		if why := s.RefusalToReplace(q, &api.Task{NodeID: t.NodeID}); why != "" {
			return why
		}
	}
	return ""
}

// allowed reports whether the current node of a task satisfies the given placement constraints.
func allowed(v *store.View, constraints []scheduler.Constraint, t *api.Task) bool {
	n, ok := v.Nodes.Get(t.NodeID)
	return ok && scheduler.Allow(constraints, n)
}

func nodeName(v *store.View, id string) string {
	n, ok := v.Nodes.Get(id)
	if !ok {
		return id
	}
	if n.Spec.Name != "" {
		return n.Spec.Name
	}
	return n.Description.Hostname
}
