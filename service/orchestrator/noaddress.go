package orchestrator

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// On a full network that cannot grow, the new task of an update can only get the IP address of an old task. A container
// is created with its addresses, so the old task must stop before the new one is prepared. That is the last resort, and
// is done for one task at a time.

// addressRetry is how often an update checks whether other tasks still wait for an IP address. Their placement frees
// nothing, and so causes no new plan.
const addressRetry = 5 * time.Second

// freeAddresses stops the old task of a slot if its replacement has found a node, and only needs the old task's IP
// addresses. The replacement is placed when the old task has exited.
func (pl *placer) freeAddresses(p *planner, t *task, pin pin) {
	if pl.awaitsAddress || t.OneOff != nil || t.Iteration != nil || !p.updating() || pin.hold || pin.wait {
		return
	}
	s := p.bySlot[keyOf(t.Task)]
	current, old := s.split(p.service.Revision)
	if current != t || old == nil || p.nodeLost(old) || p.progress.failed(s) {
		return
	}
	full := pl.term.leases.fullNetworks(pl.networks)
	for _, id := range full {
		if !slices.ContainsFunc(taskLeases(old.Task), func(a lease) bool { return a.NetworkID == id }) {
			return
		}
	}
	pl.awaitsAddress = true
	switch {
	case len(full) == 0 || p.placing.isReplacingTask():
	case p.progress.isUnprovenLast(s), pl.term.othersAwaitAddress(p.serviceID, full), pl.term.leases.expectsFreeAddress(p.serviceID, full),
		!p.takeTurn(old):
		p.replanAt(p.now.Add(addressRetry))
		pl.term.delayQueue.set(p.serviceID, p.wake)
	default:
		old.stop()
	}
}

// fullNetworks returns the IDs of the wanted networks that have no free IP address.
func (l *leases) fullNetworks(wanted []wantedNetwork) (full []string) {
	for _, n := range wanted {
		if a, err := l.next(n.id); err == nil {
			l.pools[n.id].Release(a.Addr())
		} else {
			full = append(full, n.id)
		}
	}
	return full
}

// isReplacingTask reports whether the update is under way in some slot. That slot is either about to free its IP
// addresses, or has no running task.
func (p *placementView) isReplacingTask() bool {
	return slices.ContainsFunc(p.withWaitingSlots(), func(s *slot) bool {
		current, _ := s.split(p.service.Revision)
		return slices.ContainsFunc(s.tasks, p.stopping) || current != nil && p.progress.starts(s, current)
	})
}

// expectsFreeAddress reports whether another service may be using a spare IP address of the networks to replace a task.
// A deployment updates several services at once, and they take turns with that address.
func (l *leases) expectsFreeAddress(updated string, networks []string) bool {
	type serviceSlot struct {
		service string
		slot    slotKey
	}
	hasAddress := map[serviceSlot]bool{}
	for owner, held := range l.owners {
		_, isService := l.view.Services.Get(owner)
		_, isContainer := l.view.ContainerAttachments.Get(owner)
		if isService || isContainer || !slices.ContainsFunc(held, func(a lease) bool { return slices.Contains(networks, a.NetworkID) }) {
			continue
		}
		t, isStored := l.view.Tasks.Get(owner)
		if !isStored || t.NodeID == "" {
			return true // The task has just been placed. The next plan sees whether it replaces another task.
		}
		n, isMember := l.view.Nodes.Get(t.NodeID)
		if t.ServiceID == updated || t.OneOff != nil || !isMember || n.Status.State == swarm.NodeStateDown {
			continue
		}
		key := serviceSlot{t.ServiceID, keyOf(t)}
		if hasAddress[key] {
			return true
		}
		hasAddress[key] = true
	}
	return false
}

// othersAwaitAddress reports whether a task waits for an IP address on one of the networks, and replaces no task that has
// one. It might take a freed address for good, and leave the updated slot without a task.
func (t *leaderState) othersAwaitAddress(updated string, networks []string) bool {
	v := t.leases.view
	for _, network := range networks {
		if needsMoreAddresses(v, updated, network) {
			return true
		}
		for id := range t.waiting {
			if needsMoreAddresses(v, id, network) {
				return true
			}
		}
	}
	return false
}

// needsMoreAddresses reports whether a service has a slot that waits for its first IP address on a network.
func needsMoreAddresses(v *store.View, serviceID, network string) bool {
	hasAddress := map[slotKey]bool{}
	var pending []*api.Task
	for t := range v.Tasks.By(store.ByService, serviceID) {
		if slices.ContainsFunc(taskLeases(t), func(a lease) bool { return a.NetworkID == network }) {
			hasAddress[keyOf(t)] = true
		}
		if t.NodeID == "" && scheduler.Wanted(t) && t.StatusReason().Code == api.ReasonUnschedulable {
			pending = append(pending, t)
		}
	}
	return slices.ContainsFunc(pending, func(t *api.Task) bool {
		r, ok := v.Revisions.Get(t.Revision)
		if !ok || hasAddress[keyOf(t)] {
			return false
		}
		wanted, err := networksOf(v, &r.Spec)
		return err == nil && slices.ContainsFunc(wanted, func(n wantedNetwork) bool { return n.id == network })
	})
}
