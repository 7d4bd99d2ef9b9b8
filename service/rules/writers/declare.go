package writers

import (
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// DeclareVolumes decides which named volumes of a project, or of a single service, get a home node by default. The result
// is sorted by name, and does not depend on the order or the names of the services.
//
// It lists the volumes that a service writes with one task at a time. Such a volume gets a home node, unless the replicas
// of another service mount it and cannot share a node. Volumes that are only read, or only written by several replicas,
// are separate on each node, as in Swarm.
func DeclareVolumes(serviceID string, services ...*swarm.ServiceSpec) (volumes []api.VolumeSpec) {
	hasOneWriter, isOnSeveralNodes := map[string]bool{}, map[string]bool{}
	for _, spec := range services {
		for _, m := range api.WithNoHome(api.VolumeMounts(serviceID, spec, 1), spec.Labels) {
			switch {
			case !m.RunsOnHomeNode():
			case IsOnlyWriter(spec, m):
				hasOneWriter[m.Name] = true
			case !m.PerSlot && cannotShareNode(spec):
				isOnSeveralNodes[m.Name] = true
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(hasOneWriter)) {
		volumes = append(volumes, api.VolumeSpec{Name: name, HasHome: !isOnSeveralNodes[name]})
	}
	return volumes
}

// IsOnlyWriter reports whether a service writes a volume with one task at a time, and keeps its data there.
func IsOnlyWriter(spec *swarm.ServiceSpec, m api.VolumeMount) bool {
	switch {
	case m.ReadOnly || api.Global(spec.Mode):
		return false
	case spec.Mode.ReplicatedJob == nil:
		return m.PerSlot || MostReplicas(spec) <= 1
	}
	// Each run of a scheduled job continues with the data of the previous run.
	total, concurrent := api.JobSize(spec.Mode)
	cronjob, _ := specs.ReadCronjob(spec.Labels) // The leader refuses invalid labels.
	return min(total, concurrent) <= 1 && (spec.Labels[api.ScheduleLabel] != "" || cronjob != nil)
}

// cannotShareNode reports whether some replicas of a service would not run if all had to be on one node.
func cannotShareNode(spec *swarm.ServiceSpec) bool {
	required := *spec
	if p := spec.TaskTemplate.Placement; p != nil {
		required.TaskTemplate.Placement = &swarm.Placement{MaxReplicas: p.MaxReplicas}
		if p.MaxReplicas >= uint64(MostReplicas(spec)) {
			required.TaskTemplate.Placement = nil
		}
	}
	return MostReplicas(spec) > 1 && scheduler.SeparatesReplicas(&required)
}
