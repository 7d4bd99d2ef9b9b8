package volumeapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// startFirstWarnings returns warnings for a service with the update order start-first. Either the service's
// volumes force stop-first instead, or start-first lets two tasks write at the same time to data that shoal
// does not manage.
func startFirstWarnings(v *store.View, s *api.Service) []string {
	startsFirst := func(c *swarm.UpdateConfig) bool { return c != nil && c.Order == swarm.UpdateOrderStartFirst }
	if !startsFirst(s.Spec.UpdateConfig) && !startsFirst(s.Spec.RollbackConfig) || s.Settings().Stopped {
		return nil
	}
	var out []string
	for _, m := range orchestrator.OneWriterMounts(v, s) {
		name := "volume " + m.Name
		if m.Type != api.DataVolume {
			name = writers.Describe(m)
		}
		out = append(out, fmt.Sprintf("%s allows one writer at a time, so service %s uses stop-first instead of start-first: "+
			"the old task stops when the new container is ready to start. If two writers are safe, %s",
			name, s.Spec.Name, writers.HowToAllow(m)))
	}
	if len(out) > 0 || s.Spec.Mode.Replicated == nil || !orchestrator.RunsOneTask(&s.Spec) {
		return slices.Compact(out)
	}
	if data := unguardedData(v, s); len(data) > 0 {
		out = append(out, fmt.Sprintf("with start-first, the old and the new task of service %s may write %s at the same time: use stop-first for a database",
			s.Spec.Name, strings.Join(data, ", ")))
	}
	return out
}

// unguardedData lists the bind mounts and local volumes that a service writes to, and for which nothing
// limits the number of tasks that write to such data at the same time.
func unguardedData(v *store.View, s *api.Service) []string {
	out := bindMountsWithout(s, func(target string) bool {
		return api.HasNoHome(s.Spec.Labels, target) || api.HasProjectHostPaths(&s.Spec) && isAccountedFor(v, s, target)
	})
	for _, m := range api.VolumeMounts(s.ID, &s.Spec, 1) {
		vol, _ := v.Volumes.One(store.ByName, m.Name)
		settings, _ := api.ReadVolumeSettings(m.Labels)
		withoutHome := vol == nil && m.RunsOnHomeNode() && !orchestrator.RequestsHome(v, s, m)
		if !m.ReadOnly && !settings.Overlap && (withoutHome || hostPath(m, vol) != "") {
			out = append(out, "volume "+m.Source)
		}
	}
	return out
}
