package volumes

import (
	"cmp"
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// givenLabels are the labels that a mount of a service gives a volume.
type givenLabels struct {
	service *api.Service
	labels  map[string]string
}

// isDormant reports whether deployments leave the service as it is, so that its labels may be outdated.
func (g givenLabels) isDormant() bool {
	return orchestrator.IsReplaced(g.service) || api.IsOnlyForRun(g.service.Spec.Labels)
}

// recordLabels applies the changes of the services' labels to the volume. A volume that no service labels keeps its labels.
func (u *Use) recordLabels() {
	given := slices.DeleteFunc(slices.Clone(u.given), givenLabels.isDormant)
	hasLabels := slices.ContainsFunc(given, func(g givenLabels) bool { return len(g.labels) > 0 })
	if !hasLabels && len(given) < len(u.given) {
		if len(u.SpecLabels) > 0 && slices.ContainsFunc(u.Users, orchestrator.IsReplaced) {
			return // During a rename, the replacement may not exist yet.
		}
		given = slices.Clone(u.given)
	}
	if labels := mergeLabels(given, u.SpecLabels[api.StackLabel]); len(given) > 0 && !maps.Equal(labels, u.SpecLabels) {
		u.Edit().Labels, u.SpecLabels = relabel(u.Labels, u.SpecLabels, labels), labels
	}
}

// mergeLabels gives each label the value that was declared last. The volume stays in the stack that owns it, as long as a
// service of that stack mounts it. mergeLabels sorts its argument.
func mergeLabels(given []givenLabels, owner string) map[string]string {
	slices.SortStableFunc(given, func(a, b givenLabels) int {
		return cmp.Compare(b.service.VolumesLabeledAt, a.service.VolumesLabeledAt)
	})
	merged := map[string]string{}
	for _, g := range slices.Backward(given) {
		maps.Copy(merged, g.labels)
	}
	if owner != "" && slices.ContainsFunc(given, func(g givenLabels) bool { return g.labels[api.StackLabel] == owner }) {
		merged[api.StackLabel] = owner
	}
	return merged
}
