package forecast

import (
	"context"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// askTimeout limits the wait for the nodes' answers about host paths.
const askTimeout = 2 * time.Second

// cluster is what the leader knows at the moment of a request.
type cluster struct {
	now time.Time
	// view has all stacks, because they compete for the remaining nodes. Results may name only what is in visible and survey.
	view    *store.View
	visible *store.View
	survey  *volumes.Survey

	leader    string
	managers  int
	reachable []string // the IDs of the managers that answer

	soleImageHolders map[string]string // node IDs by service ID
	hostPaths        api.VolumeAnswers
}

func observe(c *control.Control) *cluster {
	cl := &cluster{now: c.Now(), view: c.View()}
	cl.visible = c.Sees(cl.view)
	cl.survey = volumes.NewSurvey(cl.view.Only(func(o api.Object) bool {
		if o.Kind() != api.KindService && o.Kind() != api.KindVolume {
			return true
		}
		_, isVisible := cl.visible.Get(o.Kind(), o.GetMeta().ID)
		return isVisible
	}))
	for n := range cl.view.Nodes.All() {
		status := c.ManagerStatus(n)
		if status == nil {
			continue
		}
		cl.managers++
		if status.Reachability != swarm.ReachabilityUnreachable {
			cl.reachable = append(cl.reachable, n.ID)
		}
		if status.Leader {
			cl.leader = n.ID
		}
	}
	if c.SoleImageHolders != nil {
		cl.soleImageHolders = c.SoleImageHolders()
	}
	return cl
}

// askAboutHostPaths finds the nodes that have the same files as an unwritten host path, which its record does not list.
func (cl *cluster) askAboutHostPaths(ctx context.Context, c *control.Control, stacks []*stack) {
	// The rehearsal needs the paths of all stacks, but only if the requested stacks have such a path themselves.
	isUnwritten := func(u *volumes.Use) bool { return u.Content.Digest != "" }
	if !slices.ContainsFunc(stacks, func(s *stack) bool { return slices.ContainsFunc(s.volumes, isUnwritten) }) {
		return
	}
	var paths []string
	for vol := range cl.view.Volumes.All() {
		if vol.Content.Digest != "" {
			paths = append(paths, vol.HostPath)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	cl.hostPaths = c.Volumes.InspectVolumes(ctx, paths, false)
}

// isNeededForQuorum reports whether the other managers are too few to elect a leader.
func (cl *cluster) isNeededForQuorum(nodeID string) bool {
	return slices.Contains(cl.reachable, nodeID) && len(cl.reachable)-1 <= cl.managers/2
}

// keepsRunning reports whether a service is meant to be available at all times, unlike a job or a stopped service.
func keepsRunning(s *api.Service) bool {
	return !api.Job(s.Spec.Mode) && s.Schedule == nil && !s.Settings().Stopped
}

// wakesOnRequest reports whether a service sleeps, and needs a leader and its data to answer the next request.
func wakesOnRequest(s *api.Service) bool { return keepsRunning(s) && orchestrator.IsAsleep(s) }

// servingTasks returns the running tasks of a service on nodes that are not down.
func servingTasks(v *store.View, serviceID string) (tasks []*api.Task) {
	for t := range v.Tasks.By(store.ByService, serviceID) {
		runs := t.DesiredState == swarm.TaskStateRunning && t.Status.State == swarm.TaskStateRunning
		if runs && t.OneOff == nil && !t.WaitsForSidecar() && isUp(v, t.NodeID) {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

func isUp(v *store.View, nodeID string) bool {
	n, ok := v.Nodes.Get(nodeID)
	return ok && n.Status.State != swarm.NodeStateDown
}
