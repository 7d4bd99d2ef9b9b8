package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"shoal/cluster/api"
	"shoal/cluster/lib/notify"
	"shoal/cluster/lib/release"
	"shoal/cluster/store"
	"shoal/service/records/deployments"
)

// backUp runs the backup in progress at a target, and stores its outcome. It returns an error only if that fails.
func (l leader) backUp(ctx context.Context, targetID, runID string) error {
	t, exists := l.View().FullBackupTargets.Get(targetID)
	if !exists || t.Run == nil || t.Run.ID != runID {
		return nil
	}
	s := &saver{leader: l, request: t.Run.Request, activity: activityOf(l.Control, runID)}
	s.outcome.RunID = runID
	if err := s.run(ctx, t.Repository); err != nil {
		s.outcome.Error = bounded([]string{err.Error()})[0]
	}
	if ctx.Err() != nil {
		return nil // The next leader repeats the backup, unless it was canceled.
	}
	s.outcome.At, s.outcome.Warnings = l.Now().UTC(), bounded(s.outcome.Warnings)
	s.report(t.Plan.Target.URL)
	return l.Store.Update(ctx, func(tx *store.Tx) error {
		t, exists := tx.FullBackupTargets.Get(targetID)
		if !exists || t.Run == nil || t.Run.ID != runID {
			return nil
		}
		if err := tx.Put(withOutcome(t, s.outcome, s.saved)); err != nil || !s.outcome.IsComplete() {
			return err
		}
		cluster := tx.Cluster().CloneForSystemUpdate()
		cluster.BackupAt = s.saved.At()
		return tx.Put(cluster)
	})
}

// saver holds the state of one backup.
type saver struct {
	leader
	*activity
	request api.FullBackupRequest
	archive Archive
	// earlier has the backups from before this one, and damaged the IDs of those that cannot be read.
	earlier []Backup
	damaged []string
	// isFull is set once the target has refused data, probably because it is full.
	isFull  bool
	saved   *Backup
	outcome api.FullBackupOutcome
}

func (s *saver) report(target string) {
	log := s.Log.With(zap.String("target", target))
	switch o := s.outcome; {
	case o.Backup == nil:
		log.Warn("full backup failed", zap.String("why", o.Error))
	case !o.IsComplete():
		log.Warn("full backup is incomplete", zap.String("backup", o.Backup.ID), zap.Strings("missing", o.Backup.Missing))
	default:
		log.Info("full backup complete", zap.String("backup", o.Backup.ID))
	}
}

// run reads a part of the earlier backups back, saves a new backup, and removes old ones. The reading comes first, so
// that the new backup sends damaged data again instead of relying on it.
func (s *saver) run(ctx context.Context, repository string) (err error) {
	options := OpenOptions{FullBackupAccess: s.request.FullBackupAccess, ClusterID: s.View().Cluster().ID}
	if s.archive, err = s.activity.archive(ctx, s.open, options); err != nil {
		return err
	}
	defer s.archive.Close()
	if s.archive.ID() != repository {
		return fmt.Errorf(`%s has other backups than before: if that is expected, run "shoal backup save --all" with it again`, s.request.Target.URL)
	}
	if s.earlier, s.damaged, err = s.archive.List(ctx); err != nil {
		return err
	}
	for _, id := range s.damaged {
		s.noteDamage(fmt.Errorf("the description of backup %s is damaged", id))
	}
	if n := len(s.earlier); n > 0 && !s.request.Verify {
		if err := s.readBack(ctx, s.earlier[n-1].At()); err != nil {
			return err
		}
	}
	if err := s.saveWithRoom(ctx); err != nil {
		return err
	}
	if s.request.Verify {
		if err := s.readBack(ctx, time.Time{}); err != nil {
			s.noteDamage(err)
		}
	}
	s.prune(ctx)
	return nil
}

func (s *saver) readBack(ctx context.Context, since time.Time) error {
	bytes, damage, err := s.archive.ReadBack(ctx, since, s.Now(), s.step("reading backups back", 0))
	s.outcome.ReadBack += bytes
	if damage != nil {
		s.noteDamage(damage)
	}
	if err != nil {
		return fmt.Errorf("read backups back: %w", err)
	}
	return nil
}

func (s *saver) noteDamage(err error) {
	s.outcome.Damage = cmp.Or(s.outcome.Damage, bounded([]string{err.Error()})[0])
}

// saveWithRoom saves the backup. If the target is full, it removes what the retention no longer keeps, and tries again.
func (s *saver) saveWithRoom(ctx context.Context) error {
	b, v, err := s.collect(ctx)
	if s.isFull && s.makeRoom(ctx) {
		b, v, err = s.collect(ctx)
	}
	if err == nil {
		err = s.commit(ctx, b, v)
	}
	const advice = "if the target is full, free space there, or repeat the backup with lower --keep flags"
	switch {
	case s.isFull && err == nil:
		s.outcome.Warnings = append(s.outcome.Warnings, advice)
	case s.isFull || api.ReasonOf(err).Code == api.ReasonTargetFull:
		return fmt.Errorf("%w; %s", err, advice)
	}
	return err
}

// makeRoom applies the retention without a new backup, and reports whether that has freed space. No new backup replaces
// the removed ones, so everything is read back first.
func (s *saver) makeRoom(ctx context.Context) bool {
	chosen := selectBackups(s.earlier, s.request.Keep, s.Now())
	if len(chosen.remove) == 0 || s.readBack(ctx, time.Time{}) != nil || s.outcome.Damage != "" {
		return false
	}
	s.remove(ctx, chosen.remove, chosen.kept)
	s.earlier = chosen.kept
	return s.outcome.Freed > 0
}

// maxRounds is how often the data is saved if services keep changing meanwhile.
const maxRounds = 3

// collect has the nodes save the data and the images, and returns them with the state that they belong to. Data from
// before a migration does not fit the code from after it, so a deployment during the backup causes another round.
func (s *saver) collect(ctx context.Context) (b Backup, v *store.View, err error) {
	var added uint64
	for round := 1; ; round++ {
		s.awaitDeployments(ctx)
		before := revisionsOf(s.View())
		b, s.outcome.Warnings = Backup{Added: added}, nil
		s.isFull = false
		if err := errors.Join(s.saveData(ctx, &b), s.saveImages(ctx, &b), ctx.Err()); err != nil {
			return b, nil, err
		}
		v, added = s.View(), b.Added
		if maps.Equal(before, revisionsOf(v)) && !isDeploying(v) {
			return b, v, nil
		}
		if round == maxRounds || isDeploying(v) && round > 1 {
			b.IsOvertaken = true
			s.outcome.Warnings = append(s.outcome.Warnings,
				"services were being deployed during the backup, so their data may not match their specs, and the last consistent backup is kept")
			return b, v, nil
		}
	}
}

func revisionsOf(v *store.View) map[string]string {
	revisions := map[string]string{}
	for s := range v.Services.All() {
		revisions[s.ID] = s.Revision
	}
	return revisions
}

// isDeploying reports whether a deployment or a restore is changing a stack.
func isDeploying(v *store.View) bool {
	for stack := range v.Deployments.Keys(store.ByStack) {
		if deployments.InProgress(v, stack) != nil {
			return true
		}
	}
	return slices.ContainsFunc(slices.Collect(v.Restores.All()), func(r *api.Restore) bool { return r.Status.Phase != api.RestoreEnded })
}

const (
	// deploymentTimeout limits the wait for deployments, so that one that hangs does not prevent backups.
	deploymentTimeout = 5 * time.Minute
	pollEvery         = 200 * time.Millisecond
)

func (s *saver) awaitDeployments(ctx context.Context) {
	if !isDeploying(s.View()) {
		return
	}
	s.step("waiting for deployments to end", 0)
	ctx, cancel := context.WithTimeout(ctx, deploymentTimeout)
	defer cancel()
	notify.Until(ctx, pollEvery, func() bool { return !isDeploying(s.View()) })
}

// commit saves the state, which completes the backup.
func (s *saver) commit(ctx context.Context, b Backup, v *store.View) error {
	s.step("saving the cluster's state", 0)
	self, ok := v.Nodes.Get(s.self)
	if !ok {
		return errors.New("the leader's own node is not in the cluster's state")
	}
	b.Header = HeaderOf(v, self)
	b.Header.Saved, b.Header.Version = s.Now().UTC(), release.Number
	b.Stacks = stacksOf(v)
	if s.Content != nil {
		for _, files := range s.Content.PrepareBackup(ctx, v) {
			b.Missing = append(b.Missing, "the project files "+files+": no manager that answers has them")
		}
	}
	b.Missing = bounded(b.Missing)
	b, err := s.archive.Save(ctx, b, State{View: v, Content: s.Content})
	if err != nil {
		return fmt.Errorf("save the cluster's state: %w", err)
	}
	s.saved, s.outcome.Backup = &b, new(b.summary())
	return nil
}

// prune removes the backups that the retention no longer keeps. A backup that is incomplete or overtaken replaces no
// complete one, and after damage was found, any of the older backups may be the only one with intact data.
func (s *saver) prune(ctx context.Context) {
	all := append(slices.Clip(s.earlier), *s.saved)
	chosen := selectBackups(all, s.request.Keep, s.Now())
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
	s.remove(ctx, remove, kept)
}

func (s *saver) remove(ctx context.Context, ids []string, kept []Backup) {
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
		return
	}
	s.outcome.Removed += len(ids)
}
