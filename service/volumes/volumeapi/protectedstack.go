package volumeapi

import (
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// CheckProtectedMounts returns an error if an update takes data away from a service of a protected stack, and the caller may
// not do that. Unlike ReplacedData, it asks no node, and neither an answer nor a label allows the change. A rollback
// may remove a mount, but may not put other data in its place.
func CheckProtectedMounts(c *control.Control, old, next *api.Service, isRollback bool) error {
	v, stack := c.View(), old.Spec.Labels[api.StackLabel]
	if old.Spec.Labels[api.CanaryOfLabel] != "" || !releases.IsProtected(v, stack) {
		return nil
	}
	// The mount must also stay one that keeps data. Otherwise a second update could remove it.
	mounts := storageOf(next)
	dataMounts := slices.DeleteFunc(slices.Clone(mounts), func(m storage) bool { return !m.keepsData })
	for _, had := range storageOf(old) {
		isUnwritten := had.isFiles && had.home(v) == "" // Project files get a home node when they are written.
		isKept := had.isFoundIn(mounts) && had.isFoundIn(dataMounts)
		isReplaced := slices.ContainsFunc(dataMounts, func(m storage) bool { return m.target == had.target })
		if had.keepsData && !isUnwritten && !isKept && (isReplaced || !isRollback) {
			action := fmt.Sprintf("remove or replace the writable mount of %s at %s in service %s", had.text, had.target, old.Spec.Name)
			return c.MayOverrideProtection(stack, action)
		}
	}
	return nil
}
