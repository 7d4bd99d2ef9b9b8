package volumeapi

import (
	"context"
	"fmt"
	"slices"

	"shoal/cluster/api"
	"shoal/cluster/store"
	"shoal/service"
	"shoal/service/control"
)

// replacement is a mount that takes the place of other storage.
type replacement struct{ old, next storage }

// ReplacedData returns, for each change of a dry run, the questions about data that something empty would replace. before
// is the state without the changes. Nodes are asked only if a mount is replaced.
func ReplacedData(ctx context.Context, c *control.Control, before *store.View, changes []service.PlannedChange) [][]api.Question {
	found := make([][]replacement, len(changes))
	visible := c.Sees(before)
	var names []string
	for i, change := range changes {
		found[i] = replacements(visible, change)
		for _, r := range found[i] {
			names = append(names, r.old.inspectName(), r.next.inspectName())
		}
	}
	questions := make([][]api.Question, len(changes))
	slices.Sort(names)
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
	if len(names) == 0 {
		return questions
	}
	ctx, cancel := context.WithTimeout(ctx, dryRunTimeout)
	defer cancel()
	answers := c.Volumes.InspectVolumes(ctx, names, false)
	for i := range changes {
		for _, r := range found[i] {
			// Nodes report only on whole volumes, which says nothing about another subpath of the same volume.
			isFilled := r.next.inspectName() != r.old.inspectName() && r.next.hasData(before, answers)
			if !isFilled && r.old.mayHaveData(before, answers) {
				questions[i] = append(questions[i], r.question())
			}
		}
	}
	return questions
}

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

func (r replacement) question() api.Question {
	q := api.Question{Kind: api.QuestionReplaceData, Subject: r.next.service + ":" + r.next.target + ":" + r.old.inspectName()}
	old := r.old.text
	if r.old.service != r.next.service {
		q.FormerService = r.old.service
		old += " of the former service " + r.old.service
	}
	q.Text = fmt.Sprintf("service %s starts without its data at %s: %s replaces %s. The old data is kept, but is not copied",
		r.next.service, r.next.target, r.next.text, old)
	return q
}
