package volumes

import (
	"fmt"
	"slices"
	"time"

	"shoal/cluster/api"
	"shoal/service/orchestrator"
)

// A highly available volume fails over within seconds. That is safe only because its writers are exclusive tasks, which
// have stopped when their leases have expired, and because its volume replica is recent.

// maxFastFailoverLoss is the longest span of writes that a fast failover gives up. With an older replica, it is better to
// wait for a reboot of the home node.
const maxFastFailoverLoss = 5 * time.Minute

// haFailover returns the failover delay of a group with a highly available volume. The default delay of its other
// volumes does not count.
func (g Group) haFailover() (delay time.Duration) {
	for _, u := range g {
		if s := u.Settings(); s.HA || u.Labels[api.FailoverLabel] != "" {
			delay = max(delay, s.Failover)
		}
	}
	return delay
}

// holdsLease reports whether an exclusive task may still use the group's volumes on a node.
func (g Group) holdsLease(nodeID string) bool {
	return slices.ContainsFunc(g.tasks(), func(t *api.Task) bool { return isAssignedTo(t, nodeID) && orchestrator.MayStillRun(t) })
}

// failsOverFast reports whether a failover to a node may skip the precautions for ordinary volumes.
func (fr FailoverRules) failsOverFast(g Group, to string) bool {
	return g.Settings().HA && fr.whyNotFast(g, to) == ""
}

// failoverDelay returns how long the group's home node must be down before an automatic failover to a node.
func (fr FailoverRules) failoverDelay(g Group, to string) time.Duration {
	settings := g.Settings()
	if settings.HA && !fr.failsOverFast(g, to) {
		return max(settings.Failover, api.DefaultFailover)
	}
	return settings.Failover
}

// whyNotFast says why a highly available group whose home node is down fails over like any other group, or returns "".
func (fr FailoverRules) whyNotFast(g Group, to string) string {
	for _, u := range g {
		for _, t := range u.Tasks {
			if atWork(t, u.Home) && fr.writesUnfenced(t, u) {
				return fmt.Sprintf("%s is not exclusive and may still write volume %s", taskName(fr.view, t), u.Name)
			}
		}
	}
	if since, _ := fr.nodes.downSince(g[0].Home); since.Sub(g.CopiedAt(to)) > maxFastFailoverLoss {
		return "the volume replica is far behind"
	}
	return ""
}

// writesUnfenced reports whether a task writes a volume, and keeps running when its node is cut off.
func (fr FailoverRules) writesUnfenced(t *api.Task, u *Use) bool {
	r, ok := fr.view.Revisions.Get(t.Revision)
	if !ok || api.Exclusive(&r.Spec) {
		return false
	}
	svc, _ := fr.view.Services.Get(t.ServiceID) // A Survey only contains tasks whose service exists.
	writes := func(m api.VolumeMount) bool { return m.Name == u.Name && !m.ReadOnly }
	return slices.ContainsFunc(api.DataMounts(svc, &r.Spec, t.Slot), writes)
}
