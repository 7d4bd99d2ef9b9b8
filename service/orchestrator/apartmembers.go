package orchestrator

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// A member of an anti-affinity group is broken if it is down and has not changed for brokenAfter, or if it has failed
// brokenFailures times in a row, which takes about as long with the default backoff. Nothing waits for a broken member.
const (
	brokenAfter    = 5 * time.Minute
	brokenFailures = 8
)

// apartMember is one replica in an anti-affinity group, as the store has it.
type apartMember struct {
	api.ServiceSlot
	name    string
	service *api.Service
	// serving is the task that does the member's work, or nil if the member is down.
	serving *api.Task
	// outage says why other members must not stop. It is "" if the member is healthy or broken.
	outage string
	// drainedNode is the ID of the drained node that the member waits for, if any.
	drainedNode string
}

// apartMembers returns the members of a service's anti-affinity group.
func apartMembers(v *store.View, of *api.Service, now time.Time) (members []apartMember) {
	for _, s := range v.ApartGroupOf(of) {
		var sidecars []member
		for _, sidecar := range v.AllSidecarsOf(s) {
			sidecars = append(sidecars, newMember(v, sidecar))
		}
		slots := newMember(v, s).slots
		for _, key := range slices.SortedFunc(maps.Keys(slots), func(a, b slotKey) int { return a.number - b.number }) {
			tasks := slots[key]
			if !slices.ContainsFunc(tasks, scheduler.Wanted) {
				continue
			}
			m := apartMember{
				ServiceSlot: api.ServiceSlot{ServiceID: s.ID, Slot: key.number},
				name:        api.SlotName(s.Spec.Name, tasks[0]),
				service:     s,
				serving:     servingTask(v, tasks),
			}
			if m.serving == nil {
				m.outage, m.drainedNode = outageOf(v, s, tasks, now)
			} else {
				m.outage = sidecarOutage(v, sidecars, m.serving, now)
			}
			members = append(members, m)
		}
	}
	return members
}

// isHealthy reports whether a task's own container runs and passes its checks, regardless of its sidecars.
func isHealthy(t *api.Task) bool {
	runs := t.Status.State == swarm.TaskStateRunning && t.DesiredState == swarm.TaskStateRunning
	return runs && !t.Unhealthy && len(t.MissingPorts()) == 0
}

func servingTask(v *store.View, tasks []*api.Task) *api.Task {
	for _, t := range tasks {
		if n, ok := v.Nodes.Get(t.NodeID); ok && n.Status.State != swarm.NodeStateDown && isHealthy(t) {
			return t
		}
	}
	return nil
}

// outageOf describes a slot without a serving task, or returns "" if the slot is broken. A slot that an update or a drain
// has taken down never counts as broken, because the same operation would go on to take down the whole group.
func outageOf(v *store.View, s *api.Service, tasks []*api.Task, now time.Time) (outage, drainedNode string) {
	current, rollout := currentTask(s, tasks), s.Rollout()
	replacesTasks := rollout.Kind == api.RolloutUpdate || rollout.Kind == api.RolloutRollback
	if replacesTasks && rollout.Created(current) && !current.Passed {
		isStarting := current.NodeID != "" && current.Failures == 0 && api.Before(current.Status.State, swarm.TaskStateRunning)
		switch {
		case rollout.Paused():
			return "is down after a failed update", ""
		case rollout.InProgress() && isStarting:
			return "is being updated", ""
		}
	}
	isRecent := func(at time.Time) bool { return now.Sub(at).Abs() < brokenAfter }
	mayRecover := slices.ContainsFunc(tasks, func(t *api.Task) bool {
		// A task without a node changes whenever the scheduler's message does, which is not progress.
		return isRecent(t.CreatedAt) || t.NodeID != "" && isRecent(t.UpdatedAt)
	})
	switch n, ok := v.Nodes.Get(lastNode(v, s, tasks)); {
	case !ok:
	case current.NodeID == "" && n.Spec.Availability == swarm.NodeAvailabilityDrain:
		return "is down while node " + nodeName(v, n.ID) + " is drained", n.ID
	case n.Status.State == swarm.NodeStateDown:
		mayRecover = mayRecover || isRecent(n.DownSince)
	case current.NodeID == "": // The node may have just become available again.
		mayRecover = mayRecover || isRecent(n.UpdatedAt)
	case current.Status.State == swarm.TaskStateStarting:
		mayRecover = mayRecover || now.Sub(current.UpdatedAt) < healthStartPeriod(&s.Spec)
	}
	if !mayRecover || newestTask(tasks, scheduler.Wanted).Failures >= brokenFailures {
		return "", ""
	}
	return "is not healthy", ""
}

func healthStartPeriod(spec *swarm.ServiceSpec) time.Duration {
	if c := spec.TaskTemplate.ContainerSpec; c != nil && c.Healthcheck != nil {
		return c.Healthcheck.StartPeriod
	}
	return 0
}

// sidecarOutage describes a sidecar of a serving task that is down and not broken, or returns "".
func sidecarOutage(v *store.View, sidecars []member, owner *api.Task, now time.Time) string {
	// The sidecars of the owner's replacement cannot start before the member has had its turn.
	hasOtherOwner := func(t *api.Task) bool { return t.Sidecar != nil && !isInGroupOf(v, t, owner) }
	for _, sidecar := range sidecars {
		tasks := slices.DeleteFunc(slices.Clone(sidecar.slots[keyOf(owner)]), hasOtherOwner)
		current := currentTask(sidecar.Service, tasks)
		if current == nil || current.Status.State == swarm.TaskStateComplete || servingTask(v, tasks) != nil {
			continue
		}
		if outage, _ := outageOf(v, sidecar.Service, tasks, now); outage != "" {
			return "has the sidecar " + sidecar.Spec.Name + ", which " + outage
		}
	}
	return ""
}

// isInGroupOf reports whether a sidecar task belongs to a task of the main service, directly or through other sidecars.
func isInGroupOf(v *store.View, t, main *api.Task) bool {
	for range api.MaxGroupSize {
		if runsBeside(t, main) {
			return true
		}
		owner, ok := v.Tasks.Get(t.Sidecar.Owner)
		if !ok || owner.Sidecar == nil {
			return false
		}
		t = owner
	}
	return false
}

// currentTask returns the task that is expected to serve a slot, or nil if no task is wanted. That is not always the newest
// task: an outdated task may crash and restart while its replacement is being prepared.
func currentTask(s *api.Service, tasks []*api.Task) *api.Task {
	isUpToDate := func(t *api.Task) bool { return scheduler.Wanted(t) && t.Revision == s.Revision }
	return cmp.Or(newestTask(tasks, isUpToDate), newestTask(tasks, scheduler.Wanted))
}

func newestTask(tasks []*api.Task, matches func(*api.Task) bool) (newest *api.Task) {
	for _, t := range tasks {
		if matches(t) && (newest == nil || t.CreatedAt.After(newest.CreatedAt)) {
			newest = t
		}
	}
	return newest
}

// lastNode returns the ID of the node that has a slot's data or had its last task, or "" if there is none.
func lastNode(v *store.View, s *api.Service, tasks []*api.Task) string {
	if nodeID := nodeWithData(v, s, tasks[0].Slot); nodeID != "" {
		return nodeID
	}
	if last := newestTask(tasks, func(t *api.Task) bool { return t.NodeID != "" }); last != nil {
		return last.NodeID
	}
	return ""
}

// blocks reports whether the member keeps another member on a node from stopping. Members that share a drained node do
// not wait for each other, because the drain would never end.
func (m apartMember) blocks(nodeID string) bool { return m.outage != "" && m.drainedNode != nodeID }

// waitMessage returns the message for an operation that waits because the member is in the given state.
func (m apartMember) waitMessage(state string) string {
	return fmt.Sprintf("%s%s (%s=%s) %s", api.WaitsForMemberPrefix, m.name, api.ApartLabel, m.service.Spec.Labels[api.ApartLabel], state)
}

// MemberObstacle says why a healthy member of an anti-affinity group on a node must not stop now. It returns "" if all
// members on the node may stop.
func MemberObstacle(v *store.View, nodeID string, now time.Time) string {
	for t := range v.Tasks.By(store.ByNode, nodeID) {
		s, ok := v.Services.Get(t.ServiceID)
		if !ok || t.OneOff != nil || !isHealthy(t) {
			continue
		}
		for _, m := range apartMembers(v, s, now) {
			if m.serving != t && m.blocks(nodeID) {
				return m.waitMessage(m.outage)
			}
		}
	}
	return ""
}

// ApartGroupsOn returns the keys of the anti-affinity groups that have a member on a node.
func ApartGroupsOn(v *store.View, nodeID string) (keys []string) {
	for t := range v.Tasks.By(store.ByNode, nodeID) {
		s, ok := v.Services.Get(t.ServiceID)
		if ok && t.OneOff == nil && scheduler.Wanted(t) && api.ApartKey(s.Spec.Labels) != "" {
			keys = append(keys, api.ApartKey(s.Spec.Labels))
		}
	}
	return keys
}

// MemberOutages describes the members of a service's anti-affinity group that keep the healthy members from stopping.
func MemberOutages(v *store.View, s *api.Service, now time.Time) (outages []string) {
	members := apartMembers(v, v.MainOf(s), now)
	if !slices.ContainsFunc(members, func(m apartMember) bool { return m.serving != nil }) {
		return nil
	}
	for _, m := range members {
		if m.outage != "" {
			outages = append(outages, m.waitMessage(m.outage))
		}
	}
	return outages
}
