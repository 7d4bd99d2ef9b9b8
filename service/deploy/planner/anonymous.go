package planner

import (
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// The Compose files do not say how often an anonymous volume was renewed. So a plan takes each volume's generation from
// the services that mount it, or after "shoal down" from the volume that a service has mounted last.

// currentGenerations returns the generations of the anonymous volumes that the stack's services mount, by prefix.
func currentGenerations(services map[string]swarm.Service) map[string]string {
	generations := map[string]string{}
	for name, s := range services {
		if s.Spec.TaskTemplate.ContainerSpec == nil {
			continue
		}
		for _, m := range s.Spec.TaskTemplate.ContainerSpec.Mounts {
			v, ok := compose.AnonymousVolumeOf(m)
			// The owner decides, because a deployment of only some services may have left the others behind.
			if _, known := generations[v.Prefix]; ok && (!known || v.IsOwnedBy(name, m.Target)) {
				generations[v.Prefix] = v.Generation
			}
		}
	}
	return generations
}

// needsGeneration returns the anonymous volume of a mount, if the plan must choose its generation. The user may mount an
// earlier anonymous volume by its name, as an external volume or with its generation, and must then get that very volume.
func needsGeneration(m mount.Mount) (v compose.AnonymousVolume, ok bool) {
	v, ok = compose.AnonymousVolumeOf(m)
	isExternal := m.VolumeOptions == nil || m.VolumeOptions.Labels[api.StackLabel] == ""
	return v, ok && !isExternal && v.Generation == ""
}

// withGenerations returns a spec whose anonymous volumes have the generations that the plan has chosen so far.
func (p *planner) withGenerations(spec swarm.ServiceSpec) swarm.ServiceSpec {
	box := *spec.TaskTemplate.ContainerSpec
	box.Mounts = slices.Clone(box.Mounts)
	for i, m := range box.Mounts {
		if v, ok := needsGeneration(m); ok {
			v.Generation = p.generations[v.Prefix]
			box.Mounts[i].Source = v.Source()
		}
	}
	spec.TaskTemplate.ContainerSpec = &box
	return spec
}

// chooseAnonymousVolumes decides whether a service continues with its anonymous volumes or gets new ones. It returns a
// warning for each volume that a new service continues with, because Docker Compose would not.
func (p *planner) chooseAnonymousVolumes(op Operation) (warnings []string) {
	for _, m := range op.Service.Spec.TaskTemplate.ContainerSpec.Mounts {
		v, ok := needsGeneration(m)
		if !ok {
			continue
		}
		isOwn := v.IsOwnedBy(op.Name, m.Target)
		if isOwn && p.renews(op.Service) {
			p.generations[v.Prefix] = compose.NewGeneration(p.request.ID)
			continue
		}
		if _, isMounted := p.generations[v.Prefix]; isMounted {
			continue
		}
		name, last := lastMounted(p.state.Volumes, v.Prefix, m.Target)
		p.generations[v.Prefix] = last.Generation
		if name != "" && isOwn {
			warnings = append(warnings, fmt.Sprintf("%s has the files of the earlier volume %s, and not those of the image: "+
				`if they are disposable, give the service new anonymous volumes: add "--renew-anon-volumes %s" to your up command`, m.Target, name, op.Service.Key))
		}
	}
	op.Service.Spec = p.withGenerations(op.Service.Spec)
	return warnings
}

// renews reports whether the deployment gives a service new anonymous volumes.
func (p *planner) renews(s *compose.Service) bool {
	return slices.Contains(p.RenewAnonymousVolumes, s.Key)
}

// lastMounted finds the anonymous volume with a prefix that a service had when it was removed. name is "" if there is none.
// If no volume has recorded mounts, the newest volume is the best answer.
func lastMounted(volumes []api.VolumeStatus, prefix, target string) (name string, found compose.AnonymousVolume) {
	var newest time.Time
	for _, status := range volumes {
		v, ok := compose.AnonymousVolumeOf(mount.Mount{Type: mount.TypeVolume, Source: status.Name, Target: target})
		switch {
		case !ok || v.Prefix != prefix:
		case slices.ContainsFunc(status.LastMounts, func(m api.LastMount) bool { return m.Target != "" }):
			return status.Name, v
		case len(status.LastMounts) == 0 && status.CreatedAt.After(newest):
			name, found, newest = status.Name, v, status.CreatedAt
		}
	}
	return name, found
}
