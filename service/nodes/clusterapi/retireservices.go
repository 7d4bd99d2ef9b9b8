package clusterapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// refuseOutages returns an error if draining a node would stop the last task of a service that no other node accepts.
func refuseOutages(v *store.View, n *api.Node) error {
	var lines []string
	for t := range v.Tasks.By(store.ByNode, n.ID) {
		s, exists := v.Services.Get(t.ServiceID)
		if !exists || !isServing(t) || api.Global(s.Spec.Mode) || api.Job(s.Spec.Mode) {
			continue
		}
		if why := whyOnlyOn(v, s, n.ID); why != "" {
			lines = append(lines, "service "+s.Spec.Name+": "+why)
		}
	}
	if len(lines) == 0 {
		return nil
	}
	slices.Sort(lines)
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
		"node %s runs services that cannot run on another node:\n  %s\nAdd a node or change these services, or add --force to stop them.",
		control.NodeName(v, n.ID), strings.Join(slices.Compact(lines), "\n  ")))
}

func isServing(t *api.Task) bool {
	return t.OneOff == nil && scheduler.Wanted(t) && t.Status.State == swarm.TaskStateRunning
}

// whyOnlyOn says why a service would have no task without a node. It returns "" if the service runs or can run elsewhere.
func whyOnlyOn(v *store.View, s *api.Service, nodeID string) string {
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if t.NodeID != nodeID && isServing(t) {
			return ""
		}
	}
	why, refusalAt := "no other node is ready and active", orchestrator.RefusalAt(v, s)
	for other := range v.Nodes.All() {
		if other.ID == nodeID || other.Status.State != swarm.NodeStateReady || other.Spec.Availability != swarm.NodeAvailabilityActive {
			continue
		}
		refusal := refusalAt(other.ID)
		if refusal == "" {
			return ""
		}
		why = fmt.Sprintf("on node %s, for example: %s", control.NodeName(v, other.ID), refusal)
	}
	return why
}
