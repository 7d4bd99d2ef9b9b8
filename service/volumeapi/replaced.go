package volumeapi

import (
	"fmt"
	"slices"

	"shoal/cluster/api"
	"shoal/cluster/store"
	"shoal/service"
)

// replacement is a mount that takes the place of other storage.
type replacement struct{ old, next storage }

// replacements pairs the new mounts of a service with the storage that was at their paths before.
func replacements(v *store.View, change service.PlannedChange) (found []replacement) {
	had, mounts := storageOf(change.Old), storageOf(change.Next)
	if len(mounts) == 0 || change.Next.Spec.Labels[api.CanaryOfLabel] != "" {
		return nil
	}
	earlier := had
	if change.Old == nil {
		earlier = earlierStorage(v, change.Next, mounts)
	}
	for _, next := range mounts {
		isUnchanged := slices.ContainsFunc(had, func(s storage) bool { return s.target == next.target && s.isSame(next) })
		for _, old := range earlier {
			isDropped := !slices.ContainsFunc(mounts, old.isSame)
			takesPlace := old.target == next.target || isDropped && next.keepsData && api.PathsOverlap(old.target, next.target)
			if old.keepsData && takesPlace && !isUnchanged && !old.isSame(next) {
				found = append(found, replacement{old: old, next: next})
			}
		}
	}
	return found
}

// earlierStorage returns the data of a stack that a new service may be meant to continue with: that of a removed service
// with the same name, and that of other services, because one of them may have been renamed.
func earlierStorage(v *store.View, s *api.Service, mounts []storage) (earlier []storage) {
	stack := s.Spec.Labels[api.StackLabel]
	if stack == "" {
		return nil
	}
	for vol := range v.Volumes.All() {
		if vol.Labels[api.StackLabel] != stack || vol.State == api.VolumeRemoving {
			continue
		}
		for _, m := range vol.LastMounts {
			earlier = append(earlier, recordedStorage(vol, m))
		}
	}
	// A service that returns to storage which was at this path before replaces nothing, even if the storage is still empty.
	continued := map[string]bool{}
	for _, old := range earlier {
		isMounted := func(m storage) bool { return m.target == old.target && m.inspectName() == old.inspectName() }
		continued[old.target] = continued[old.target] || slices.ContainsFunc(mounts, isMounted)
	}
	return slices.DeleteFunc(earlier, func(old storage) bool { return continued[old.target] })
}

func (r replacement) inspectNames() []string {
	return []string{r.old.inspectName(), r.next.inspectName()}
}

func (r replacement) question(v *store.View, answers api.VolumeAnswers) (api.Question, bool) {
	// Nodes report only on whole volumes, which says nothing about another subpath of the same volume.
	isFilled := r.next.inspectName() != r.old.inspectName() && r.next.hasData(v, answers)
	if isFilled || !r.old.mayHaveData(v, answers) {
		return api.Question{}, false
	}
	q := api.Question{Kind: api.QuestionReplaceData, Subject: r.next.service + ":" + r.next.target + ":" + r.old.inspectName()}
	old := r.old.text
	if r.old.service != r.next.service {
		q.FormerService = r.old.service
		old += " of the former service " + r.old.service
	}
	q.Text = fmt.Sprintf("service %s starts without its data at %s: it mounts %s instead of %s. The old data is kept, but is not copied: "+
		"to use it, mount it at %s", r.next.service, r.next.target, r.next.text, old, r.old.target)
	if r.old.hostPath == "" && !r.old.isFiles {
		q.Text += fmt.Sprintf(` (in a Compose file, as a volume with "name: %s")`, r.old.name)
	}
	return q, true
}
