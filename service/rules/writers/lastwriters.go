package writers

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// maxFormerWriters limits the size of a volume's record.
const maxFormerWriters = 32

// LastWriters returns how services have last written the data with a name. An active service counts as it is now, and
// any other service as it is recorded. A canary does not count, because it ends when its service gets the same mounts.
// mainOf returns the owner of a sidecar, and any other service itself.
func LastWriters(data string, recorded []api.LastWriter, services []*api.Service, mainOf func(*api.Service) *api.Service) (last []api.LastWriter) {
	var active []*api.Service
	var isSingle []bool
	for _, s := range services {
		mounts := api.DataMounts(s, &s.Spec, 1)
		i := slices.IndexFunc(mounts, func(m api.VolumeMount) bool { return m.Name == data && !m.ReadOnly })
		if i >= 0 && IsActive(&s.Spec) && s.Spec.Labels[api.CanaryOfLabel] == "" {
			active = append(active, s)
			isSingle = append(isSingle, mounts[i].PerSlot || mostTasks(&mainOf(s).Spec) == 1)
		}
	}
	for i, s := range active {
		isTwin := func(other *api.Service) bool {
			return other != s && SameProgram(&s.Spec, &other.Spec) && !api.Job(s.Spec.Mode) && !api.Job(other.Spec.Mode)
		}
		hasTwin := slices.ContainsFunc(active, isTwin)
		hadTwin := slices.ContainsFunc(recorded, func(w api.LastWriter) bool { return w.Service == s.Spec.Name && w.HadTwin })
		last = append(last, api.LastWriter{Service: s.Spec.Name, Alone: isSingle[i] && !hasTwin, HadTwin: hasTwin || hadTwin})
	}
	for _, former := range recorded {
		isActive := slices.ContainsFunc(active, func(s *api.Service) bool { return s.Spec.Name == former.Service })
		if !isActive && len(last) < len(active)+maxFormerWriters {
			last = append(last, former)
		}
	}
	return last
}
