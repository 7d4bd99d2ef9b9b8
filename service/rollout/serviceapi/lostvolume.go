package serviceapi

import (
	"cmp"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// lostVolumeOf returns the volume on a lost node that explains a service's outage, or the zero value. That is a volume
// of its own tasks. If its routes answer with errors, it can also be a volume that keeps another service of its stack down.
func lostVolumeOf(v *store.View, s *api.Service) health.LostVolume {
	lost := awaitedVolume(v, s)
	stack := s.Spec.Labels[api.StackLabel]
	if lost.Name != "" || stack == "" || s.RouteErrors == nil || s.RouteErrors.Blame != nil {
		return lost
	}
	for other := range v.Services.By(store.ByStack, stack) {
		if lost := awaitedVolume(v, other); lost.Name != "" && !api.Job(other.Spec.Mode) && serviceStatus(v, other).RunningTasks == 0 {
			lost.Service = other.Spec.Name
			return lost
		}
	}
	return health.LostVolume{}
}

// awaitedVolume returns a volume on a lost node for which a task of a service waits, or the zero value.
func awaitedVolume(v *store.View, s *api.Service) health.LostVolume {
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if !t.Expected() || t.OneOff != nil || t.NodeID != "" || !t.StatusReason().Volume {
			continue
		}
		all := v.Only(nil) // The task's error already names the volume and its node.
		for _, m := range api.DataMounts(s, &s.Spec, t.Slot) {
			vol, stored := all.Volumes.One(store.ByName, m.Name)
			if !stored || vol.Home == "" || vol.State != api.VolumeReady || vol.Awaited || !orchestrator.HasHome(all, s, m, vol) {
				continue
			}
			home := cmp.Or(vol.Elsewhere[s.Spec.Name], vol.Home)
			if n, exists := all.Nodes.Get(home); !exists || n.Status.State == swarm.NodeStateDown {
				return health.LostVolume{Name: vol.Name, Node: control.NodeName(all, home)}
			}
		}
	}
	return health.LostVolume{}
}
