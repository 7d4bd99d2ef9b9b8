package orchestrator

import (
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// DeclareLabels gives stored volumes the labels of a service's ChangedVolumes. It must be called in the transaction that
// writes the service.
func DeclareLabels(tx *store.Tx, s *api.Service, changed []api.VolumeSpec) error {
	for _, volume := range changed {
		stored, exists := tx.Volumes.One(store.ByName, volume.Name)
		if !exists {
			continue
		}
		labels := map[string]string{}
		maps.Copy(labels, volume.Labels)
		for _, other := range OtherDeclarations(&tx.View, s, volume) {
			for label, value := range other.Labels {
				_, isOwn := volume.Labels[label]
				_, isSet := labels[label]
				// Of different values, the present one stays. So a volume does not leave a stack that still mounts it.
				if !isSet || value == stored.Declared[label] && (!isOwn || label == api.StackLabel) {
					labels[label] = value
				}
			}
		}
		// A volume that had no service is always written, so that its record cannot be removed at the same time.
		if _, isMounted := tx.Services.One(store.ByVolume, volume.Name); isMounted && maps.Equal(labels, stored.Declared) {
			continue
		}
		next := api.Clone(stored)
		next.Declare(labels)
		if err := tx.Put(next); err != nil {
			return err
		}
	}
	return nil
}

// ChangedVolumes returns the declarations of the volumes that a service begins to mount or gives other labels, as far as it
// may label them. project has the declarations of the service's deployment, if any. old is nil for a new service.
func ChangedVolumes(v *store.View, s, old *api.Service, project []api.VolumeSpec) (changed []api.VolumeSpec) {
	var before []api.VolumeSpec
	if old != nil {
		before, _ = writers.DeclareVolumes(old.ID, &old.Spec) // A stored service may have conflicting labels.
	}
	own, _ := writers.DeclareVolumes(s.ID, &s.Spec)
	for _, volume := range own {
		had, wasMounted := writers.Find(before, volume.Name)
		stored, _ := v.Volumes.One(store.ByName, volume.Name)
		if wasMounted && maps.Equal(had.Labels, volume.Labels) || !MayLabel(v, s, volume.Labels, stored) {
			continue
		}
		if shared, isShared := writers.Find(project, volume.Name); isShared {
			volume = shared
		}
		changed = append(changed, volume)
	}
	return changed
}

// Declaration has the labels that a stored service gives a volume.
type Declaration struct {
	Service *api.Service
	Labels  map[string]string
}

// OtherDeclarations returns the labels that other services than s give a volume, sorted by service. A declaration from a
// stack file speaks for all services of that stack, although a deployment updates them one after the other.
func OtherDeclarations(v *store.View, s *api.Service, volume api.VolumeSpec) (others []Declaration) {
	stack := volume.Labels[api.StackLabel]
	stored, _ := v.Volumes.One(store.ByName, volume.Name)
	for other := range v.Services.By(store.ByVolume, volume.Name) {
		isOutdated := IsReplaced(other) || api.IsOnlyForRun(other.Spec.Labels) // Deployments leave such a service as it is.
		if other.ID == s.ID || isOutdated || stack != "" && stack == StackOf(v, other.Spec.Labels) {
			continue
		}
		for _, m := range writers.DeclaringMounts(other) {
			if m.Name == volume.Name && MayLabel(v, other, m.Labels, stored) {
				others = append(others, Declaration{other, m.Labels})
			}
		}
	}
	slices.SortFunc(others, func(a, b Declaration) int { return strings.Compare(a.Service.Spec.Name, b.Service.Spec.Name) })
	return others
}

// MayLabel reports whether the labels of a service's mount apply to a volume, which is nil if it is not stored. A service
// that only uses the volume of another stack must not be able to remove the volume's replicas. A token that is limited to
// one stack must not be able to take over the volume.
func MayLabel(v *store.View, s *api.Service, labels map[string]string, vol *api.Volume) bool {
	if vol == nil {
		return true
	}
	switch stack, owner := StackOf(v, s.Spec.Labels), vol.Labels[api.StackLabel]; {
	case stack == owner:
		return true
	case s.Scope() != nil:
		return owner == "" && strings.HasPrefix(vol.Name, stack+"_") && !api.Ambiguous(vol.Name, stack)
	default:
		return owner == "" || len(labels) > 0
	}
}
