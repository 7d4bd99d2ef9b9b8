package volumeapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/service"
)

// startFirstWarnings says that the start-first order of a service does not apply because of its volumes, or
// that it lets two tasks write data that shoal does not manage.
func startFirstWarnings(v *store.View, s *api.Service) []string {
	startsFirst := func(c *swarm.UpdateConfig) bool { return c != nil && c.Order == swarm.UpdateOrderStartFirst }
	if !startsFirst(s.Spec.UpdateConfig) && !startsFirst(s.Spec.RollbackConfig) {
		return nil
	}
	var out []string
	for _, m := range service.OneWriterMounts(v, s) {
		out = append(out, fmt.Sprintf("volume %s allows one writer at a time, so service %s uses stop-first instead of start-first: "+
			"the old task stops when the new container is ready to start. If two writers are safe, give the volume the label %s=true",
			m.Source, s.Spec.Name, api.VolumeOverlapLabel))
	}
	if len(out) > 0 || s.Spec.Mode.Replicated == nil || !service.RunsOneTask(&s.Spec) {
		return slices.Compact(out)
	}
	if data := unguardedData(v, s); len(data) > 0 {
		out = append(out, fmt.Sprintf("with start-first, the old and the new task of service %s may write %s at the same time: use stop-first for a database",
			s.Spec.Name, strings.Join(data, ", ")))
	}
	return out
}

// unguardedData names the local data that a service writes, and that has no home and so no limit on its writers.
func unguardedData(v *store.View, s *api.Service) []string {
	out := bindMounts(s)
	for _, m := range api.VolumeMounts(s.ID, &s.Spec, 1) {
		vol, _ := v.Volumes.One(store.ByName, m.Name)
		settings, _ := api.ReadVolumeSettings(m.Labels)
		withoutHome := vol == nil && m.Follows() && !slices.Contains(s.Homes, m.Source)
		if !m.ReadOnly && !settings.Overlap && (withoutHome || hostPath(m, vol) != "") {
			out = append(out, "volume "+m.Source)
		}
	}
	return out
}

// CheckCanary refuses a canary that would be a second writer of a volume. old is nil for a new service. A canary
// that already has this conflict can still be changed; its new tasks wait.
func CheckCanary(v *store.View, s, old *api.Service) error {
	why := service.CanaryConflict(v, s)
	if why == "" || old != nil && service.CanaryConflict(v, old) != "" {
		return nil
	}
	return refuse("%s", why)
}
