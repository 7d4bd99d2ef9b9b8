// Package pointneeds decides which data of a stack belongs in its restore points.
package pointneeds

import (
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Data is a volume, a host path or a path of project files that services mount.
type Data struct {
	Need api.PointNeed
	// HostPath is set for a bind mount, and for a volume that is bound to a host path.
	HostPath string
	// IsHomeless is true if the data may never get a home node, so that it can have been written without having a record.
	IsHomeless bool
	// IsPerSlot is true for the volume of one replica, which exists only once that replica has had a task.
	IsPerSlot bool
	// Mounts lists the mounts that have api.NeedRequired.
	Mounts []Mount
}

// Mount is a path in the containers of a service.
type Mount struct{ Service, Target string }

// Stack has the data of a stack's services, by the name that its api.Volume has or would have.
type Stack map[string]Data

// Add adds the data of a service. The ID may be empty, because only the templates in volume names use it.
func (s Stack) Add(serviceID string, spec *swarm.ServiceSpec) {
	for slot := range max(1, api.Replicas(spec.Mode)) {
		for _, m := range slices.Concat(api.VolumeMounts(serviceID, spec, slot+1), api.ProjectFileMounts(spec), binds(spec)) {
			if slot == 0 || m.PerSlot {
				s.addMount(spec, m)
			}
		}
	}
}

func (s Stack) addMount(spec *swarm.ServiceSpec, m api.VolumeMount) {
	data, need := s[m.Name], needOf(spec, m)
	data.Need, data.IsPerSlot = max(data.Need, need), m.PerSlot
	if m.HostPath != "" {
		data.HostPath = path.Clean(m.HostPath)
	}
	if need == api.NeedRequired {
		data.IsHomeless = data.IsHomeless || isHomeless(spec, m)
		data.Mounts = append(data.Mounts, Mount{Service: spec.Name, Target: m.Target})
	}
	s[m.Name] = data
}

// Needs returns the need of each of the stack's volumes and host paths.
func (s Stack) Needs() map[string]api.PointNeed {
	needs := map[string]api.PointNeed{}
	for name, data := range s {
		needs[name] = data.Need
	}
	return needs
}

// binds returns all bind mounts of a service, including those that get no home node.
func binds(spec *swarm.ServiceSpec) (all []api.VolumeMount) {
	if spec.TaskTemplate.ContainerSpec == nil {
		return nil
	}
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		source := path.Clean(m.Source)
		if (m.Type == mount.TypeBind || m.Type == "") && !api.PathContains("/dev", source) {
			name := api.HostPathName(spec.Labels[api.StackLabel], source)
			all = append(all, api.VolumeMount{Name: name, HostPath: source, Target: m.Target, ReadOnly: m.ReadOnly})
		}
	}
	return all
}

func needOf(spec *swarm.ServiceSpec, m api.VolumeMount) api.PointNeed {
	settings, _ := api.ReadVolumeSettings(m.Labels)
	isInMemory := m.Local && m.HostPath == ""
	holdsLogs := api.PathContains("/var/log", path.Clean(m.Target))
	switch {
	case m.ReadOnly:
		return api.NeedUnwritten
	case settings.NoPoints || api.HasNoHome(spec.Labels, m.Target) || isInMemory:
		return api.NeedExcluded
	case m.HostPath != "" && (holdsLogs || isSystemPath(path.Clean(m.HostPath))):
		return api.NeedExcluded
	case holdsLogs || api.IsScratchPath(m.Target): // A volume may have logs that an application needs, such as MySQL's binary log.
		return api.NeedOptional
	}
	return api.NeedRequired
}

func isHomeless(spec *swarm.ServiceSpec, m api.VolumeMount) bool {
	if m.HostPath != "" {
		return !api.HasProjectHostPaths(spec) || strings.Contains(m.HostPath, "{{")
	}
	return !m.RunsOnHomeNode()
}

// isSystemPath reports whether a host path is a part of the operating system, in which no stack keeps its data.
func isSystemPath(hostPath string) bool {
	trees := []string{
		"/bin", "/boot", "/etc/group", "/etc/passwd", "/etc/pki", "/etc/resolv.conf", "/etc/ssl", "/lib", "/lib64", "/sbin",
		"/usr/bin", "/usr/lib", "/usr/sbin", "/usr/share/zoneinfo", "/var/lib/docker/containers", "/var/log",
	}
	isInTree := slices.ContainsFunc(trees, func(dir string) bool { return api.PathContains(dir, hostPath) })
	return isInTree || hostPath == "/etc" || !api.MayHoldData(hostPath)
}
