package compose

import (
	"cmp"
	pathpkg "path"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// LostMounts describes the mounts that ComposeSemantics gave a service, and that the service would lose with a spec
// from SwarmSemantics: data directories, project files and anonymous volumes that survive updates. A mount is not lost
// if the new spec has a named volume, a config or a secret at its target, because the user has then written that.
func LostMounts(had, next swarm.ServiceSpec) (lost []string) {
	replaced := replacedTargets(next)
	add := func(target, what string) {
		if !replaced[pathpkg.Clean(target)] {
			lost = append(lost, what+" at "+target)
		}
	}
	for _, m := range copied(had.TaskTemplate.ContainerSpec).Mounts {
		switch {
		case dataPath(m) != "":
			add(m.Target, "the volume "+m.Source+" with the data of "+dataPath(m))
		case isNamedAnonymous(m):
			add(m.Target, "its current anonymous volume")
		}
	}
	for _, m := range api.ProjectMounts(had.Labels) {
		add(m.Target, "the project files "+m.Source)
	}
	return lost
}

// isNamedAnonymous reports whether a mount has a name from nameVolume.
func isNamedAnonymous(m mount.Mount) bool {
	hash := "-" + shortHash(pathpkg.Clean(m.Target)) + "-"
	return m.Type == mount.TypeVolume && (strings.HasSuffix(m.Source, hash+everySlot) || strings.HasSuffix(m.Source, hash+"1"))
}

// replacedTargets returns the paths at which a spec mounts something other than a node's path or an anonymous volume.
func replacedTargets(spec swarm.ServiceSpec) map[string]bool {
	targets := map[string]bool{}
	box := copied(spec.TaskTemplate.ContainerSpec)
	for _, m := range box.Mounts {
		driver := copied(copied(m.VolumeOptions).DriverConfig)
		onNode := m.Type == mount.TypeBind || api.VolumeHostPath(driver.Name, driver.Options) != ""
		anonymous := m.Type == mount.TypeVolume && m.Source == ""
		targets[pathpkg.Clean(m.Target)] = !onNode && !anonymous
	}
	for _, m := range api.ProjectMounts(spec.Labels) {
		targets[pathpkg.Clean(m.Target)] = true
	}
	addFile := func(dir, name string) {
		if pathpkg.IsAbs(name) {
			dir = "/"
		}
		targets[pathpkg.Join(dir, name)] = true
	}
	for _, r := range box.Configs {
		addFile("/", cmp.Or(copied(r.File).Name, r.ConfigName))
	}
	for _, r := range box.Secrets {
		addFile("/run/secrets", cmp.Or(copied(r.File).Name, r.SecretName))
	}
	return targets
}
