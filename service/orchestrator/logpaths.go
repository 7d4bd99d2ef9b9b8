package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A host path with logs keeps no task on its home node. Tasks only prefer that node, so that an update continues the same
// files, and a program that reads the logs runs beside the program that writes them.

// addLogPath lets the task in a slot prefer the home node of a host path with logs. Further replicas are spread as usual,
// unless another service uses their logs, or the path may not exist on other nodes.
func (p *pin) addLogPath(s *api.Service, m api.VolumeMount, vol *api.Volume, slot int) {
	if NeedsSeveralNodes(&s.Spec) {
		return
	}
	if vol.State == api.VolumeLocating && vol.Problem == "" {
		p.wait = true // The nodes are about to say which of them has the files.
	}
	createsPath := slices.ContainsFunc(s.Spec.TaskTemplate.ContainerSpec.Mounts, func(own mount.Mount) bool {
		return own.Target == m.Target && own.BindOptions != nil && own.BindOptions.CreateMountpoint
	})
	spreads := slot > 1 && !RunsOneTask(&s.Spec) && len(vol.Services) == 1 && createsPath
	if vol.State == api.VolumeReady && !spreads && !slices.Contains(p.logs, vol) {
		p.logs = append(p.logs, vol)
	}
}

// nodeOfLogs returns the node that a task prefers because of its logs, or "".
func (p pin) nodeOfLogs() string {
	for _, vol := range p.logs {
		if vol.Home != "" {
			return vol.Home
		}
	}
	return ""
}
