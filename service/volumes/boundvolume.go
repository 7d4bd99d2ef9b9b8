package volumes

import (
	"maps"
	"path"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// An engine ignores the options of a mount if the volume exists already. So the engine's volume, and not the Compose file,
// says whether a named volume is bound to a host path, and to which one.

// namedMount returns a service's mount of the named volume that a record stands for. ok is false for a bind mount.
func (u *Use) namedMount() (m api.VolumeMount, ok bool) {
	for _, svc := range u.Users {
		for _, m := range api.VolumeMounts(svc.ID, &svc.Spec, 1) {
			if m.Name == u.Name {
				return m, true
			}
		}
	}
	return m, false
}

// keepsHostPath reports whether a volume that is bound to a path gets a home node.
func (u *Use) keepsHostPath(hostPath string) bool {
	inProject := slices.ContainsFunc(u.Writers, func(svc *api.Service) bool { return api.KeepsHostPaths(&svc.Spec) })
	return inProject && api.MayHoldData(hostPath)
}

// correctBinding updates the record of a bound volume from the nodes' reports about its name. It reports whether the
// record has changed, in which case the data must be located again.
func (u *Use) correctBinding(facts map[string]api.VolumeFacts) bool {
	m, isNamed := u.namedMount()
	if _, answered := facts[u.Home]; !isNamed || u.Home != "" && !answered {
		return false
	}
	if u.Unverified && !facts[u.Home].Exists {
		return false // After a restore of the cluster, the home node may be another machine.
	}
	actual := m.HostPath
	if isExternal := m.Labels[api.StackLabel] == ""; isExternal && actual == "" {
		actual = u.HostPath
	}
	for _, id := range slices.Sorted(maps.Keys(facts)) {
		if facts[id].HostPath != "" && u.Home == "" {
			actual = facts[id].HostPath
		}
	}
	if facts[u.Home].Exists {
		actual = facts[u.Home].HostPath
	}
	if path.Clean(actual) == u.HostPath {
		return false
	}
	u.suspendPruning()
	u.bindTo(actual)
	return true
}

// bindTo makes a record stand for a host path, or for an ordinary volume if the path is empty.
func (u *Use) bindTo(hostPath string) {
	v := u.Edit()
	v.Type, v.HostPath = api.DataVolume, ""
	if hostPath != "" {
		v.Type, v.HostPath = api.DataHostPath, path.Clean(hostPath)
	}
	v.Content, v.Left, v.Lost = api.PathContent{}, api.LeftPath{}, ""
	v.State, v.Created = api.VolumeLocating, false
}
