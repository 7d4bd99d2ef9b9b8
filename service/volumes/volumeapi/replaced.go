package volumeapi

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// missingData is storage that a service no longer finds at the path where it had it.
type missingData struct {
	old storage
	// next is the mount that takes the place of old, or old's mount at another path. It is zero if there is neither.
	next storage
	// isFormer is true if old belongs to another service, which may have been renamed.
	isFormer bool
	// isMoved is true if the service had next at another path, so that next's data is not meant to replace that of old.
	isMoved bool
	// entry is old as an entry of api.DroppedMountsLabel.
	entry string
}

// findMissingData returns the storage that a service loses with a change. allAdded has the mounts that the whole
// deployment adds.
func findMissingData(v *store.View, change orchestrator.PlannedChange, allAdded []storage) (found []missingData) {
	spec := &change.Next.Spec
	if spec.Labels[api.CanaryOfLabel] != "" {
		return nil
	}
	earlier, mounts, added := storageOf(change.Old), storageOf(change.Next), addedStorage(change)
	if change.Old == nil {
		earlier = earlierStorage(v, change.Next, mounts)
	}
	for _, old := range earlier {
		if !old.keepsData || old.isFoundIn(mounts) {
			continue
		}
		isFormer := change.Old == nil && old.service != spec.Name
		replacements, entry := old.replacements(added), old.entry(spec.Labels[api.StackLabel])
		if isFormer && (len(replacements) == 0 || isTakenOver(v, old, allAdded)) {
			continue
		}
		for _, next := range replacements {
			if old.isRenewedBy(next) && !isFormer {
				continue
			}
			isMoved := change.Old != nil && slices.ContainsFunc(earlier, next.isSame)
			found = append(found, missingData{old: old, next: next, isFormer: isFormer, isMoved: isMoved, entry: entry})
		}
		if len(replacements) == 0 && !old.awaitsImage && !api.HasNoHome(spec.Labels, old.target) {
			found = append(found, missingData{old: old, entry: entry})
		}
	}
	return found
}

// isDropped reports whether a label says that the data is no longer needed. The label may be on any service if the data
// belongs to a former service, because it is not known which service has taken that one's place.
func (m missingData) isDropped(own orchestrator.PlannedChange, all []orchestrator.PlannedChange) bool {
	drops := func(c orchestrator.PlannedChange) bool {
		return c.Next != nil && api.DropsMount(c.Next.Spec.Labels, m.entry)
	}
	return drops(own) || m.isFormer && slices.ContainsFunc(all, drops)
}

// addedStorage returns the mounts that a change adds to a service.
func addedStorage(change orchestrator.PlannedChange) []storage {
	had := storageOf(change.Old)
	return slices.DeleteFunc(storageOf(change.Next), func(next storage) bool { return slices.ContainsFunc(had, next.isSameMount) })
}

// isFoundIn reports whether a container with these mounts has the storage at the same path.
func (s storage) isFoundIn(mounts []storage) bool {
	var innermost storage
	for _, m := range mounts {
		if api.PathContains(m.target, s.target) && len(m.target) > len(innermost.target) {
			innermost = m
		}
	}
	below := strings.TrimPrefix(s.target, innermost.target)
	isInsideHostPath := innermost.hostPath != "" && path.Join(innermost.hostPath, innermost.subpath, below) == path.Join(s.hostPath, s.subpath)
	return s.isSameMount(innermost) || isInsideHostPath
}

// isRenewedBy reports whether next is another generation of the same anonymous volume. Only a command that asks for new
// anonymous volumes, or a rollback of it, makes that change.
func (s storage) isRenewedBy(next storage) bool {
	prefix := api.AnonymousVolumeName(s.service, s.target, "")
	return s.isAnonymous && next.isAnonymous && s.target == next.target && strings.HasPrefix(s.name, prefix) && strings.HasPrefix(next.name, prefix)
}

// replacements returns the added mounts that explain why the storage is no longer at its path.
func (s storage) replacements(added []storage) (found []storage) {
	if i := slices.IndexFunc(added, func(next storage) bool { return next.target == s.target }); i >= 0 {
		return added[i : i+1]
	}
	if i := slices.IndexFunc(added, s.isSame); i >= 0 {
		return added[i : i+1]
	}
	for _, next := range added {
		if next.keepsData && api.PathsOverlap(s.target, next.target) {
			found = append(found, next)
		}
	}
	return found
}

// isTakenOver reports whether another service continues with the storage of a former service.
func isTakenOver(v *store.View, old storage, allAdded []storage) bool {
	continues := func(m storage) bool { return m.keepsData && m.continues(old) }
	if former, ok := v.Services.One(store.ByName, old.service); ok {
		replacement, _ := v.Services.One(store.ByName, former.Spec.Labels[api.ReplacedByLabel])
		if slices.ContainsFunc(storageOf(replacement), continues) {
			return true
		}
	}
	return slices.ContainsFunc(allAdded, continues)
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
			if m.Target != "" {
				earlier = append(earlier, recordedStorage(vol, m))
			}
		}
	}
	// A service that returns to storage which was at this path before replaces nothing, even if the storage is still empty.
	continued := map[string]bool{}
	for _, old := range earlier {
		continued[old.target] = continued[old.target] || slices.ContainsFunc(mounts, old.continues)
	}
	return slices.DeleteFunc(earlier, func(old storage) bool { return continued[old.target] })
}

func (m missingData) inspectNames() []string {
	return []string{m.old.inspectName(), m.next.inspectName()}
}

func (m missingData) question(v *store.View, answers api.VolumeAnswers) (api.Question, bool) {
	// Nodes report only on whole volumes, which says nothing about another subpath of the same volume.
	isFilled := !m.isMoved && m.next.inspectName() != m.old.inspectName() && m.next.hasData(v, answers)
	// A user who names storage with data has chosen that data. Data in an anonymous volume comes from an earlier
	// deployment, and may be outdated. A rollback from one anonymous volume to another is meant to get that data.
	isLeftOver := m.next.isAnonymous && !m.old.isAnonymous
	if isFilled && !isLeftOver || !m.old.mayHaveData(v, answers) {
		return api.Question{}, false
	}
	q := api.Question{Kind: api.QuestionReplaceData, Subject: m.old.service + ":" + m.old.target + ":" + m.old.inspectName(), Text: m.text()}
	q.Text += fmt.Sprintf(`. If this change is intended, give the service the label "%s=%s" (in a file, under deploy.labels)`, api.DroppedMountsLabel, m.entry)
	if m.isFormer {
		q.FormerService = m.old.service
	}
	return q, true
}

func (m missingData) text() string {
	old, next := m.old, m.next
	loss := fmt.Sprintf("service %s would start without its data at %s", old.service, old.target)
	advice := "to use it, mount it at " + old.target
	if old.hostPath == "" && !old.isFiles {
		advice += fmt.Sprintf(` (in a Compose file, as a volume with "name: %s")`, old.name)
	}
	switch {
	case m.isFormer:
		// Any new service with a mount at this path may be the renamed one, so the text names none of them.
		return fmt.Sprintf("no service takes over %s, which the former service %s had at %s. If you have renamed that service, "+
			"it would start without its data. The data is kept: %s", old.text, old.service, old.target, advice)
	case next.target == "":
		return fmt.Sprintf("%s: it no longer mounts %s. The data is kept: %s", loss, old.text, advice)
	case next.isSame(old):
		return fmt.Sprintf("%s: it now mounts %s at %s. Check that the application uses the new path", loss, old.text, next.target)
	case next.isUnwritten && next.text == old.text:
		return fmt.Sprintf(`%s: all services now mount %s read-only, which hides the files that containers have written there. `+
			`These files are kept: to use them, remove ":ro" from one mount`, loss, old.text)
	}
	return fmt.Sprintf("%s: it mounts %s instead of %s. The old data is kept, but is not copied: %s", loss, next.text, old.text, advice)
}
