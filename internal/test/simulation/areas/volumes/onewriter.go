package volumes

import (
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
)

// checkOneWriter requires that a task does not start while the task that it replaces still writes to the volume.
// The running containers are those that write to the volume on the task's host.
func (l *ledger) checkOneWriter(r *play.Run, view *store.View, task *api.Task, c engine.Container, running []engine.Container) {
	// The leader decides about the rule when it tells the task to run, which can be long before the container exists.
	decidedAfter := c.Created.Add(-time.Second)
	if r.Facts.HeldSince(decidedAfter.Add(-time.Minute), play.Fact{Kind: play.Fault}) {
		decidedAfter = decidedAfter.Add(-time.Minute)
	}
	if task.OneOff != nil || l.sharedAt.After(decidedAfter) || l.stored == nil {
		return
	}
	for _, other := range running {
		old, isKnown := view.Tasks.Get(other.Labels[taskIDLabel])
		if other.ID == c.ID || other.Labels[taskIDLabel] == "" || isKnown && old.OneOff != nil {
			continue
		}
		_, serviceExists := view.Services.Get(other.Labels[serviceIDLabel])
		if other.Labels[serviceIDLabel] == task.ServiceID || !serviceExists && other.Stopping {
			r.Violationf(writerChecker, "container %s started while %s still writes volume %s", c.Name, other.Name, l.name)
		}
	}
}

// allowsSeveralWriters reports whether a user has asked for tasks that write to a volume at the same time.
func allowsSeveralWriters(view *store.View, v *api.Volume) bool {
	if v.Settings().Overlap {
		return true
	}
	return slices.ContainsFunc(v.Services, func(id string) bool {
		s, ok := view.Services.Get(id)
		if !ok {
			return false
		}
		hasOwnVolume := false
		for slot := range max(1, int(api.Replicas(s.Spec.Mode))) {
			for _, m := range api.VolumeMounts(id, &s.Spec, slot+1) {
				if m.Name == v.Name && m.Labels[api.VolumeOverlapLabel] != "" {
					return true
				}
				hasOwnVolume = hasOwnVolume || m.Name == v.Name && m.PerSlot
			}
		}
		scale := s.Spec.Labels[api.AutoscaleLabel]
		runsOne := s.Spec.Mode.Replicated != nil && api.Replicas(s.Spec.Mode) <= 1 && (scale == "" || strings.HasSuffix(scale, "-1"))
		return !hasOwnVolume && (!runsOne || s.Schedule != nil)
	})
}
