package volumes

import (
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// A highly available volume fails over within seconds. That is safe only because all its writers have stopped
// when the leases of its home node have expired, and because its volume replica is recent.

// maxFastFailoverLoss is the longest span of writes that a fast failover gives up. With an older replica, the group
// fails over like any other group.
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

// holdsLease reports whether a fenced task may still use the group's volumes on a node.
func (g Group) holdsLease(nodeID string) bool {
	return slices.ContainsFunc(g.tasks(), func(t *api.Task) bool { return isAssignedTo(t, nodeID) && orchestrator.MayStillRun(t) })
}

// failsOverFast reports whether a failover to a node may skip the precautions for ordinary volumes.
func (fr FailoverRules) failsOverFast(g Group, to string) bool {
	return g.Settings().HA && fr.whyNotFast(g, to) == ""
}

// HasFailoverLabel reports whether a user has given any volume of the group a valid api.FailoverLabel.
func (g Group) HasFailoverLabel() bool {
	return slices.ContainsFunc(g, func(u *Use) bool {
		_, err := api.ReadVolumeSettings(map[string]string{api.FailoverLabel: u.Labels[api.FailoverLabel]})
		return err == nil
	})
}

// mayLoseWrites reports whether the user has accepted that an automatic failover to a node discards the last writes.
// api.HALabel accepts only the few seconds that a fast failover loses.
func (fr FailoverRules) mayLoseWrites(g Group, to string) bool {
	return g.HasFailoverLabel() || fr.failsOverFast(g, to)
}

// failoverDelay returns how long the group's home node must be down before an automatic failover to a node.
func (fr FailoverRules) failoverDelay(g Group, to string) time.Duration {
	settings := g.Settings()
	if settings.HA && !fr.failsOverFast(g, to) {
		return max(settings.Failover, api.DefaultFailover)
	}
	if settings.HA && !g.HasFailoverLabel() {
		// A short outage must not cost a longer span of writes.
		return max(settings.Failover, fr.lagAtLoss(g, to))
	}
	return settings.Failover
}

// lagAtLoss returns how far the group's volume replicas on a node were behind when the home node went down.
func (fr FailoverRules) lagAtLoss(g Group, to string) time.Duration {
	since, _ := fr.nodes.downSince(g[0].Home)
	age := max(since.Sub(g.CopiedAt(to)), 0)
	c, _ := g[0].CopyOn(to)
	// The report has the highest lag of its period, but a later transfer may have caught up.
	return min(Lag(c, since), age)
}

// whyNotFast says why a highly available group whose home node is down fails over like any other group, or returns "".
func (fr FailoverRules) whyNotFast(g Group, to string) string {
	since, _ := fr.nodes.downSince(g[0].Home)
	for _, u := range g {
		for _, t := range u.Tasks {
			// A task is marked as orphaned after its node has been down for a day, although it may still run.
			isOrphaned := t.NodeID == u.Home && t.Status.State == swarm.TaskStateOrphaned && t.Status.Timestamp.After(since)
			if (atWork(t, u.Home) || isOrphaned) && fr.writesUnfenced(t, u) {
				return fmt.Sprintf("%s has no lease and may still write volume %s", taskName(fr.view, t), u.Name)
			}
		}
	}
	if fr.lagAtLoss(g, to) > maxFastFailoverLoss {
		return "the volume replica is far behind"
	}
	return ""
}

// writesUnfenced reports whether a task writes a volume, and keeps running when its node is cut off.
func (fr FailoverRules) writesUnfenced(t *api.Task, u *Use) bool {
	r, ok := fr.view.Revisions.Get(t.Revision)
	if !ok || api.NeedsLease(&r.Spec) {
		return false
	}
	svc, _ := fr.view.Services.Get(t.ServiceID) // A Survey only contains tasks whose service exists.
	writes := func(m api.VolumeMount) bool { return m.Name == u.Name && !m.ReadOnly }
	return slices.ContainsFunc(api.DataMounts(svc, &r.Spec, t.Slot), writes)
}
