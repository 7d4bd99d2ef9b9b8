package backups

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
)

func (s *saver) policy() backuprules.Policy {
	return backuprules.Policy{Keep: s.request.Keep, History: s.history, Now: s.Now(), TakeOver: s.request.TakeOver}
}

// whyHeld says why backups are kept in addition to the retention.
const whyHeld = "because a volume has shrunk or the cluster was just restored"

// makeRoom removes backups from a full target, and reports whether it has removed any. It applies the retention first.
// If that removes nothing, --confirm-prune also removes the backups that are kept as a precaution.
func (s *saver) makeRoom(ctx context.Context) bool {
	policy := s.policy()
	chosen := selectBackups(s.earlier, policy)
	// After a failed removal, the target may be full only of data that no backup needs.
	if len(chosen.remove) == 0 && s.outcome.PruneProblem == "" {
		policy.IsStrict = true
		chosen = selectBackups(s.earlier, policy)
	}
	if len(chosen.remove) == 0 {
		return false
	}
	if policy.IsStrict && !s.confirmPrune {
		s.whyNoRoom = "--confirm-prune also removes the backups that are kept " + whyHeld
		return false
	}
	// No new backup replaces the removed ones yet, so the others must be intact.
	if isVerified := s.readBackAll(ctx); !isVerified || s.outcome.Damage != "" {
		const limited = "repeat the backup once with --verify and without --every, to ignore --read-back-limit"
		s.whyNoRoom = "old backups stay until all were read back intact: " + cmp.Or(s.outcome.Damage, s.outcome.ReadBackProblem, limited)
		return false
	}
	removed := s.remove(ctx, chosen.remove, chosen.kept)
	s.earlier = slices.DeleteFunc(s.earlier, func(b Backup) bool { return slices.Contains(removed, b.ID) })
	if policy.IsStrict && len(removed) > 0 {
		s.removedEarly = append(s.removedEarly, fmt.Sprintf("the target was full, so --confirm-prune has removed backup %s, which was kept %s",
			strings.Join(removed, ", "), whyHeld))
	}
	return len(removed) > 0
}

// adviceForFullTarget says how to free the target.
func (s *saver) adviceForFullTarget() string {
	advice := "if the target is full, free space there, or repeat the backup with lower --keep flags"
	if s.whyNoRoom != "" {
		advice += "; " + s.whyNoRoom
	}
	if len(ownedBy(s.history, s.earlier)) < len(s.earlier) && !s.request.TakeOver {
		return advice + "; --take-over also removes the backups of other histories"
	}
	return advice
}

// prune removes the backups that the retention no longer keeps. A backup that is incomplete or overtaken replaces no
// complete one, and after damage was found, any of the older backups may be the only one with intact data.
func (s *saver) prune(ctx context.Context) {
	all := append(slices.Clip(s.earlier), *s.saved)
	chosen := selectBackups(all, s.policy())
	s.outcome.Shrunk = bounded(chosen.shrunk)
	var remove []string
	var kept []Backup
	for _, b := range all {
		isReplaced := s.outcome.Damage == "" && s.saved.canReplace(b)
		if isReplaced && slices.Contains(chosen.remove, b.ID) {
			remove = append(remove, b.ID)
		} else {
			kept = append(kept, b)
		}
	}
	switch {
	case s.saved.isComplete():
		remove = append(remove, s.damaged...)
	case len(s.damaged) > 0:
		return // The snapshots of a damaged backup would count as unused.
	}
	if s.saved.isComplete() && s.outcome.Damage == "" {
		if err := s.removeEndedTimelines(ctx, all); err != nil {
			s.outcome.PruneProblem = bounded([]string{err.Error()})[0]
		}
	}
	s.remove(ctx, remove, kept)
}

// remove removes backups, except those that are being restored, and returns the IDs of the backups that may be gone.
func (s *saver) remove(ctx context.Context, ids []string, kept []Backup) []string {
	s.step("removing old backups", 0)
	for r := range s.View().Restores.All() {
		i := slices.IndexFunc(s.earlier, func(b Backup) bool { return b.ID == r.Status.Backup })
		if r.Status.Phase != api.RestoreEnded && i >= 0 && slices.Contains(ids, r.Status.Backup) {
			ids, kept = slices.DeleteFunc(ids, func(id string) bool { return id == r.Status.Backup }), append(kept, s.earlier[i])
		}
	}
	freed, err := s.archive.Prune(ctx, ids, kept)
	s.outcome.Freed += freed
	if err != nil {
		s.outcome.PruneProblem = bounded([]string{err.Error()})[0]
		return ids
	}
	s.outcome.Removed += len(ids)
	return ids
}
