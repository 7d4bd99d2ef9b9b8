// Package writers decides from service specs whether several tasks would write to the same data. The leader, Compose files
// and deployments all use it, so that they apply the same rules and give the same messages.
package writers

import (
	"cmp"
	"fmt"
	"math"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/autoscale"
)

// MostReplicas returns the highest number of replicas that a spec allows, or 0 if the service is not replicated.
func MostReplicas(spec *swarm.ServiceSpec) int {
	if spec.Mode.Replicated == nil {
		return 0
	}
	most := api.Replicas(spec.Mode)
	if spec.Labels[api.AutoscaleLabel] == "" {
		return most
	}
	if scale, err := autoscale.Parse(spec.Labels); err == nil {
		most = max(most, int(scale.Most()))
	}
	return most
}

// mostTasks returns how many tasks of a replicated service or job can run at the same time.
func mostTasks(spec *swarm.ServiceSpec) int {
	if spec.Mode.ReplicatedJob != nil {
		total, concurrent := api.JobSize(spec.Mode)
		return int(min(total, concurrent, math.MaxInt32))
	}
	return MostReplicas(spec)
}

// Describe names the data of a mount as the user has written it.
func Describe(m api.VolumeMount) string {
	return cmp.Or(m.Labels[api.ProjectPathLabel], m.HostPath, "the volume "+m.Name)
}

// HowToAllow says how to allow several writers for the data of a mount.
func HowToAllow(m api.VolumeMount) string {
	// A Compose file cannot give labels to an external volume. For the volume of a relative path, the file would need the
	// volume's full name, and every other stack that is deployed from that file would then write to the same volume.
	isDeclared := m.Type == api.DataVolume && (len(m.Labels) > 0 || m.PerSlot) || m.Driver
	if isDeclared && m.Labels[api.ProjectPathLabel] == "" {
		return "give the volume the label " + api.VolumeOverlapLabel + "=true"
	}
	return fmt.Sprintf(`run "shoal volume update --label-add %s=true %s"`, api.VolumeOverlapLabel, m.Name)
}

// Refusal returns the reason why a service cannot have a number of replicas, or "". Docker Compose refuses to scale any
// service with container_name. Without a volume, such replicas are accepted.
func Refusal(spec *swarm.ServiceSpec, replicas int) string {
	if replicas < 2 || spec.Mode.Replicated == nil || spec.Labels[api.ContainerNameLabel] == "" {
		return ""
	}
	for _, m := range api.VolumeMounts("", spec, 1) {
		if !m.ReadOnly && !api.IsAnonymousVolume(m.Labels) {
			return fmt.Sprintf("a service with container_name that writes to %s cannot have %d replicas: "+
				"run one replica, or remove container_name if several writers are safe", Describe(m), replicas)
		}
	}
	return ""
}

// Warning returns the warning for a mount whose data several replicas write, or "". runsAs is the spec of a sidecar's
// owner, or the spec itself. The stored volume may be nil.
func Warning(spec, runsAs *swarm.ServiceSpec, m api.VolumeMount, stored *api.Volume) string {
	replicas := mostTasks(runsAs)
	if replicas < 2 || m.ReadOnly || m.PerSlot || m.HoldsLogs(stored) || m.AllowsOverlap(stored) || api.HasNoHome(spec.Labels, m.Target) {
		return ""
	}
	return fmt.Sprintf("%d replicas write to %s at the same time, which corrupts the files of a database: "+
		"run one replica, or %s if several writers are safe", replicas, Describe(m), HowToAllow(m))
}
