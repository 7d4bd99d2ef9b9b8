package volumeapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/rules/writers"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// Bind mounts and volumes without a home node are local to one node. A task that starts on another node
// cannot access their data.

// leftBehind names the data that a task of a service would leave behind if it were replaced on another node.
func leftBehind(v *store.View, s *api.Service) []string {
	data := slices.Concat(hostData(v, s), volumesWithoutHome(v, s))
	if len(data) == 0 || !mayChangeNode(v, s) {
		return nil
	}
	return data
}

// hostData lists the host directories and devices that a service writes to, through bind mounts or volumes.
func hostData(v *store.View, s *api.Service) (out []string) {
	out = bindMounts(v, s)
	for _, m := range namedMounts(s) {
		vol, _ := v.Volumes.One(store.ByName, m.Name)
		settings, _ := api.ReadVolumeSettings(m.Labels)
		if at := hostPath(m, vol); !m.ReadOnly && !settings.NoHome && api.MayHoldData(at) && !isAccountedFor(v, s, m.Target) {
			out = append(out, fmt.Sprintf("volume %s (%s on the host)", m.Source, at))
		}
	}
	return out
}

// bindMounts names the writable bind mounts of a service that may hold data, and that have no home node.
func bindMounts(v *store.View, s *api.Service) []string {
	return bindMountsWithout(s, func(target string) bool { return isAccountedFor(v, s, target) })
}

// bindMountsWithout names the writable bind mounts of a service that may hold data, and skips some by their targets.
func bindMountsWithout(s *api.Service, skip func(target string) bool) (out []string) {
	for _, source := range api.WrittenBinds(&s.Spec) {
		isDevice := strings.HasPrefix(source+"/", "/dev/")
		needsWarning := func(m mount.Mount) bool { return m.Source == source && !skip(m.Target) }
		if api.MayHoldData(source) && !isDevice && slices.ContainsFunc(s.Spec.TaskTemplate.ContainerSpec.Mounts, needsWarning) {
			out = append(out, "bind mount "+source)
		}
	}
	return out
}

// hostPath returns the host directory or device that backs a volume, or "" if there is none. The path comes
// from the driver options of the mount, or from the Docker volume if a user created that volume manually. vol
// may be nil.
func hostPath(m api.VolumeMount, vol *api.Volume) string {
	if m.HostPath == "" && vol != nil && vol.State == api.VolumeShared {
		return vol.HostPath
	}
	return m.HostPath
}

// volumesWithoutHome lists the volumes of a service that have no home node, although they would get a home
// node in a new cluster. This happens if the service was created before home nodes became the default, or had
// several replicas when it was created.
func volumesWithoutHome(v *store.View, s *api.Service) (out []string) {
	for _, m := range namedMounts(s) {
		if lacksDefaultHome(v, s, m) {
			out = append(out, fmt.Sprintf("volume %s (no home node)", m.Source))
		}
	}
	return out
}

func lacksDefaultHome(v *store.View, s *api.Service, m api.VolumeMount) bool {
	_, stored := v.Volumes.One(store.ByName, m.Name)
	return !stored && m.RunsOnHomeNode() && writers.IsOnlyWriter(&s.Spec, m) && !orchestrator.RequestsHome(v, s, m)
}

// mayChangeNode reports whether a task of a service may be rescheduled to another node. That cannot happen if
// the service is global, if a volume pins the service to the volume's home node, or if only one node meets
// the placement constraints.
func mayChangeNode(v *store.View, s *api.Service) bool {
	if api.Global(s.Spec.Mode) || followsHome(v, s) {
		return false
	}
	constraints := orchestrator.ConstraintsOf(&s.Spec)
	allowed := 0
	for n := range v.Nodes.All() {
		if scheduler.Allow(constraints, n) {
			allowed++
		}
		if allowed > 1 {
			return true
		}
	}
	return false
}

// followsHome reports whether a service runs on the home node of one of its volumes.
func followsHome(v *store.View, s *api.Service) bool {
	return slices.ContainsFunc(api.DataMounts(s, &s.Spec, 1), func(m api.VolumeMount) bool {
		if vol, stored := v.Volumes.One(store.ByName, m.Name); stored {
			return m.RunsOnHomeNode() && !m.HoldsLogs(vol) && vol.State != api.VolumeShared
		}
		return m.PerSlot && orchestrator.RequestsHome(v, s, m)
	})
}

// leftByMove returns warnings about data that stays on the old home node when a group of volumes moves
// together with its services.
func leftByMove(v *store.View, g volumes.Group, node string) (out []string) {
	for _, s := range g.Users() {
		for _, data := range slices.Concat(hostData(v, s), volumesWithoutHome(v, s)) {
			out = append(out, fmt.Sprintf("service %s also writes %s: that data does not move, and stays on node %s", s.Spec.Name, data, node))
		}
	}
	return out
}

// LocalData names the data that the task in a slot writes on its node, apart from volumes with a home node.
func LocalData(v *store.View, s *api.Service, slot int) []string {
	data := hostData(v, s)
	for _, m := range api.VolumeMounts(s.ID, &s.Spec, slot) {
		if _, stored := v.Volumes.One(store.ByName, m.Name); !stored && !m.ReadOnly && m.RunsOnHomeNode() {
			data = append(data, "volume "+m.Name)
		}
	}
	return data
}
