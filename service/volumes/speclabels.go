package volumes

import (
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// addLabels records the labels that a service gives the volume. If several services give the same label, the first one's
// value takes precedence. Deployments do not update a replaced service, or one that exists only for one-off commands, so
// their labels count only if no other service gives any.
func (u *Use) addLabels(svc *api.Service, labels map[string]string) {
	if orchestrator.IsReplaced(svc) || api.IsOnlyForRun(svc.Spec.Labels) {
		u.dormantLabels = mergeLabels(u.dormantLabels, labels)
	} else {
		u.labels = mergeLabels(u.labels, labels)
	}
}

// recordLabels applies the changes of the services' labels to the volume. A volume that no service labels keeps its labels.
func (u *Use) recordLabels() {
	given := u.labels
	if len(given) == 0 && u.dormantLabels != nil {
		if len(u.SpecLabels) > 0 && slices.ContainsFunc(u.Users, orchestrator.IsReplaced) {
			return // During a rename, the replacement may not exist yet.
		}
		given = u.dormantLabels
	}
	if given != nil && !maps.Equal(given, u.SpecLabels) {
		u.Edit().Labels, u.SpecLabels = relabel(u.Labels, u.SpecLabels, given), given
	}
}

// mergeLabels returns a new map, which is never nil.
func mergeLabels(preferred, others map[string]string) map[string]string {
	merged := map[string]string{}
	maps.Copy(merged, others)
	maps.Copy(merged, preferred)
	return merged
}
