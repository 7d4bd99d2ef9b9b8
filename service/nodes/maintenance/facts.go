package maintenance

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rules/cron"
)

// facts is all that the pure functions of this package decide on.
type facts struct {
	view   *store.View
	now    time.Time
	leader string
	// reachable has an entry for each manager, by node ID.
	reachable map[string]bool
	// hosts has the answers of the nodes that were asked, and silent has the errors of those that gave none.
	hosts  map[string]api.HostStatus
	silent map[string]error
}

func latestRun(v *store.View) *api.Maintenance {
	if cluster := v.Cluster(); cluster != nil {
		return cluster.Maintenance
	}
	return nil
}

func cloneRun(run *api.Maintenance) *api.Maintenance {
	run = api.Clone(run)
	run.Steps = slices.Clone(run.Steps)
	return run
}

// summaryOf returns a step without the notes that only an active step needs.
func summaryOf(s api.MaintenanceStep) api.MaintenanceStep {
	return api.MaintenanceStep{NodeID: s.NodeID, Node: s.Node, Phase: s.Phase, Message: s.Message, Since: s.Since}
}

func (f facts) name(nodeID string) string { return control.NodeName(f.view, nodeID) }

func (f facts) isManager(nodeID string) bool {
	_, ok := f.reachable[nodeID]
	return ok
}

// locksOnRestart reports whether a user must unlock the node after a restart.
func (f facts) locksOnRestart(nodeID string) bool {
	return f.isManager(nodeID) && f.view.Cluster().Spec.EncryptionConfig.AutoLockManagers
}

// rank orders the nodes: the managers, the leader last among them, and then the workers.
func (f facts) rank(nodeID string) int {
	switch {
	case !f.isManager(nodeID):
		return 2
	case nodeID == f.leader:
		return 1
	}
	return 0
}

// hasSpareManager reports whether the cluster has enough managers to keep a quorum without one of them.
func (f facts) hasSpareManager() bool { return len(f.reachable) >= 3 }

// quorumRisk says why the cluster cannot do without a node right now. It returns "" if it can.
func (f facts) quorumRisk(nodeID string, allowOutage bool) string {
	switch {
	case !f.isManager(nodeID), allowOutage && !f.hasSpareManager():
		return ""
	case !f.hasSpareManager():
		return "the swarm has fewer than three managers, and has no quorum without this manager; " +
			"promote more managers, or accept that with --allow-manager-outage"
	}
	rest := clusterapi.RemainingManagers{Managers: len(f.reachable)}
	for id, reachable := range f.reachable {
		if reachable && id != nodeID {
			rest.Reachable++
		}
	}
	if rest.HasQuorum() {
		return ""
	}
	return fmt.Sprintf("the quorum needs %d of the %d managers, and only %d would be reachable",
		rest.Quorum(), rest.Managers, rest.Reachable)
}

// memberProblem says why a node is not a healthy member of the cluster. It returns "" if it is.
func (f facts) memberProblem(n *api.Node) string {
	switch {
	case n.Status.State != swarm.NodeStateReady:
		return "the node is unreachable"
	case n.NoEngine:
		return "its Docker engine does not respond"
	case n.Role != n.Spec.Role:
		return "its role is changing"
	case f.isManager(n.ID) && !f.reachable[n.ID]:
		return "the manager is unreachable"
	}
	return ""
}

// nodeProblem is like memberProblem, and also requires that the node has answered.
func (f facts) nodeProblem(n *api.Node) string {
	if _, answered := f.hosts[n.ID]; !answered {
		return cmp.Or(f.memberProblem(n), "the node is unreachable")
	}
	return f.memberProblem(n)
}

// windowOpenSince returns when the maintenance window opened, if there is one and it is open.
func windowOpenSince(cluster *api.Cluster, now time.Time) (opened time.Time, isOpen bool) {
	window, err := cron.ParseWindow(cluster.Spec.Labels[api.MaintenanceWindowLabel])
	if err != nil {
		return time.Time{}, false
	}
	return window.OpenSince(now)
}
