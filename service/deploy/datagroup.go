package deploy

import (
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// keepDataGroup leaves the api.DataGroupLabel of a service that gets no new tasks as it is, unless the label makes the
// service stay with other host paths. An edit of one service would otherwise update its whole group, and run its jobs again.
func keepDataGroup(next *swarm.ServiceSpec, had swarm.ServiceSpec) {
	kept := *next
	kept.Labels = maps.Clone(next.Labels)
	delete(kept.Labels, api.DataGroupLabel)
	if label := had.Labels[api.DataGroupLabel]; label != "" {
		kept.Labels[api.DataGroupLabel] = label
	}
	mounts := func(spec *swarm.ServiceSpec) []api.VolumeMount {
		return api.DataMounts(&api.Service{Spec: *spec}, spec, 1)
	}
	isSame := func(a, b api.VolumeMount) bool { return a.Name == b.Name && a.Type == b.Type }
	if api.Job(next.Mode) || slices.EqualFunc(mounts(next), mounts(&kept), isSame) {
		*next = kept
	}
}
