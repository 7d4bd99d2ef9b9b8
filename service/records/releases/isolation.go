package releases

import (
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/isolation"
)

// IsolationOf returns the isolation of a stack, or nil if the stack is no copy of real data. The isolation lasts as long as
// the stack has services or volumes.
func IsolationOf(v *store.View, stack string) *api.StackIsolation {
	if stack == "" {
		return nil
	}
	if stored := Stack(v, stack).Isolation; stored != nil && hasServicesOrVolumes(v, stack) {
		return stored
	}
	// Without a record, the labels of the services decide.
	var labels []map[string]string
	for s := range v.Services.By(store.ByStack, stack) {
		labels = append(labels, s.Spec.Labels)
		if s.Spec.Labels[api.IsolationLabel] == "" {
			break
		}
	}
	marked := isolation.OfServices(labels)
	if p, isPreview := v.StackPreviews.One(store.ByName, stack); marked == nil && isPreview && p.HasData {
		return &api.StackIsolation{}
	}
	return marked
}

// PutIsolation stores the isolation of a stack. nil removes it.
func PutIsolation(tx *store.Tx, stack string, to *api.StackIsolation) error {
	return EditStack(tx, stack, func(s *api.StoredStack) { s.Isolation = to })
}

func hasServicesOrVolumes(v *store.View, stack string) bool {
	if _, exists := v.Services.One(store.ByStack, stack); exists {
		return true
	}
	for volume := range v.Volumes.All() {
		if volume.Labels[api.StackLabel] == stack && volume.State != api.VolumeRemoving && volume.Type != api.DataHostPath {
			return true
		}
	}
	return false
}
