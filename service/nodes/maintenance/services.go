package maintenance

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

const (
	// stableAfter is how long a restarted task must have run to count for the baseline. A service that crashes or
	// exits all the time would otherwise stop every run.
	stableAfter = time.Minute
	// maxBaseline bounds the stored run. With more services, only those on the current nodes are watched.
	maxBaseline = 2000
)

func serves(t *api.Task) bool {
	return t.Status.State == swarm.TaskStateRunning && t.DesiredState == swarm.TaskStateRunning && !t.Unhealthy && !t.RunsOnce()
}

func (f facts) taskName(t *api.Task) string {
	s, ok := f.view.Services.Get(t.ServiceID)
	switch {
	case !ok:
		return t.ID
	case t.Slot == 0:
		return s.Spec.Name
	}
	return api.SlotName(s.Spec.Name, t)
}

func (f facts) countTasks(serviceID string, matches func(*api.Task) bool) (count int) {
	for t := range f.view.Tasks.By(store.ByService, serviceID) {
		if matches(t) {
			count++
		}
	}
	return count
}

// baseline counts the stable tasks of each service. It includes services on other nodes, because they may depend on
// the services that are interrupted.
func (f facts) baseline(nodeIDs []string) map[string]int {
	counts := map[string]int{}
	isOnNodes := map[string]bool{}
	for t := range f.view.Tasks.All() {
		if serves(t) && (t.Attempts == 0 || f.now.Sub(t.UpdatedAt) >= stableAfter) {
			counts[t.ServiceID]++
			isOnNodes[t.ServiceID] = isOnNodes[t.ServiceID] || slices.Contains(nodeIDs, t.NodeID)
		}
	}
	if len(counts) > maxBaseline {
		maps.DeleteFunc(counts, func(id string, _ int) bool { return !isOnNodes[id] })
	}
	return counts
}

// unrecovered describes a service that has fewer healthy tasks than in the baseline. It returns "" if there is none.
func (f facts) unrecovered(baseline map[string]int) string {
	for _, id := range slices.Sorted(maps.Keys(baseline)) {
		s, ok := f.view.Services.Get(id)
		if !ok {
			continue
		}
		if healthy, needed := f.countTasks(id, serves), min(baseline[id], f.wantedTasks(s)); healthy < needed {
			return fmt.Sprintf("service %s has %d of %d healthy tasks", s.Spec.Name, healthy, needed)
		}
	}
	return ""
}

// wantedTasks returns how many tasks a service should have now. It may have been scaled since the baseline.
func (f facts) wantedTasks(s *api.Service) (count int) {
	r, ok := f.view.Revisions.Get(s.Revision)
	if !ok || s.Settings().Stopped {
		return 0
	}
	if mode := s.Spec.Mode.Replicated; mode != nil && mode.Replicas != nil {
		return int(*mode.Replicas)
	}
	request, _ := scheduler.NewRequest(r) // A request that cannot be parsed excludes no node.
	for n := range f.view.Nodes.All() {
		isOpen := n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive
		if isOpen && scheduler.Eligible(n, &request) {
			count++
		}
	}
	return count
}

// workInProgress describes work on a node that a restart would disturb. It returns "" if there is none.
func (f facts) workInProgress(nodeID string) string {
	for t := range f.view.Tasks.By(store.ByNode, nodeID) {
		s, ok := f.view.Services.Get(t.ServiceID)
		if ok && !api.Terminal(t.Status.State) && s.Rollout().InProgress() {
			return "service " + s.Spec.Name + " is being updated"
		}
	}
	for volume := range f.view.Volumes.All() {
		if op := volume.Operation; op != nil && (volume.Home == nodeID || op.From == nodeID || op.To == nodeID) {
			return fmt.Sprintf("the %s of volume %s is in progress", op.Kind, volume.Name)
		}
	}
	return ""
}

// runningJob describes a job or a one-off command on a node. It returns "" if there is none.
func (f facts) runningJob(nodeID string) string {
	for t := range f.view.Tasks.By(store.ByNode, nodeID) {
		if t.RunsOnce() && t.DesiredState == swarm.TaskStateRunning && !api.Terminal(t.Status.State) {
			return "a job or command of " + f.taskName(t) + " has not finished"
		}
	}
	return ""
}

// evacuation is what a reboot does with the tasks of a node.
type evacuation struct {
	moving        []*api.Task
	held          []api.ServiceSlot
	interruptions []api.Interruption
}

// localData names the data that a replica of a main service and its sidecars write on their node.
func (f facts) localData(main *api.Service, slot int) []string {
	data := volumeapi.LocalData(f.view, main, slot)
	for _, sidecar := range f.view.AllSidecarsOf(main) {
		data = append(data, volumeapi.LocalData(f.view, sidecar, slot)...)
	}
	slices.Sort(data)
	return slices.Compact(data)
}

// evacuate moves or holds only the tasks of main services, because sidecars follow them.
func (f facts) evacuate(predictor orchestrator.Evacuation, n *api.Node) (e evacuation) {
	stopped, reasons := map[*api.Service]int{}, map[*api.Service]string{}
	var candidates, sidecars []*api.Task
	leaving := f.leavingVolumes(n.ID)
	for t := range f.view.Tasks.By(store.ByNode, n.ID) {
		s, ok := f.view.Services.Get(t.ServiceID)
		if !ok || t.RunsOnce() || !scheduler.Wanted(t) {
			continue
		}
		main := f.view.MainOf(s)
		slot, data := api.ServiceSlot{ServiceID: main.ID, Slot: t.Slot}, f.localData(main, t.Slot)
		volume := f.leavingVolumeOf(leaving, main)
		isHeld := len(data) > 0 && t.Home == "" && volume == ""
		if isHeld && !slices.Contains(e.held, slot) {
			e.held = append(e.held, slot)
		}
		switch {
		case !serves(t):
		case volume != "":
			stopped[s]++
			reasons[s] = "it restarts on another node when volume " + volume + " has moved there"
		case isHeld:
			stopped[s]++
			reasons[s] = "its data is on this node: " + strings.Join(data, ", ")
		case main.ID != s.ID:
			sidecars = append(sidecars, t)
		default:
			candidates = append(candidates, t)
		}
	}
	stranded := predictor.Stranded(n, candidates)
	for _, t := range candidates {
		if err := stranded[t.ID]; err != nil {
			s, _ := f.view.Services.Get(t.ServiceID)
			stopped[s]++
			reasons[s] = err.Error()
		} else {
			e.moving = append(e.moving, t)
		}
	}
	for _, t := range sidecars {
		s, _ := f.view.Services.Get(t.ServiceID)
		main := f.view.MainOf(s)
		if !slices.ContainsFunc(e.moving, func(o *api.Task) bool { return o.ServiceID == main.ID && o.Slot == t.Slot }) {
			stopped[s]++
			reasons[s] = "it is a sidecar of " + main.Spec.Name + ", which cannot move"
		}
	}
	for s, count := range stopped {
		remaining := f.countTasks(s.ID, serves) - count
		if remaining == 0 || !api.Global(s.Spec.Mode) {
			e.interruptions = append(e.interruptions, api.Interruption{Service: s.Spec.Name, Reason: reasons[s], Remaining: remaining})
		}
	}
	slices.SortFunc(e.interruptions, func(a, b api.Interruption) int { return cmp.Compare(a.Service, b.Service) })
	return e
}
