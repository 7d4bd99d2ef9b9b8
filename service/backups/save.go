package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// backUp runs the backup in progress at a target, and stores its outcome. It returns an error only if that fails.
func (l leader) backUp(ctx context.Context, targetID, runID string) error {
	t, exists := l.View().FullBackupTargets.Get(targetID)
	if !exists || t.Run == nil || t.Run.ID != runID {
		return nil
	}
	s := &saver{
		leader:       l,
		activity:     activityOf(l.Control, runID),
		request:      t.Run.Request,
		every:        cmp.Or(t.Run.Request.Every, t.Plan.Every),
		confirmPrune: t.Run.ConfirmPrune,
	}
	s.outcome.RunID = runID
	if err := s.run(ctx, t.Repository); err != nil {
		s.outcome.Error = bounded([]string{err.Error()})[0]
	}
	if ctx.Err() != nil {
		return nil // The next leader repeats the backup, unless it was canceled.
	}
	s.outcome.At, s.outcome.Warnings = l.Now().UTC(), bounded(slices.Concat(s.removedEarly, s.outcome.Warnings))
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
	// every is the interval of the target's schedule, or 0.
	every        time.Duration
	confirmPrune bool
	archive      Archive
	history      backuprules.History
	// earlier has the backups from before this one, of all histories, and damaged the IDs of those that cannot be read.
	earlier []Backup
	damaged []string
	// waited is how long the backup has waited for deployments.
	waited time.Duration
	// added counts what the nodes have uploaded in all rounds.
	added uint64
	// isFull is set once the target has refused data, probably because it is full.
	isFull bool
	// removedEarly has warnings about backups that were removed for that reason.
	removedEarly []string
	// whyNoRoom says what has prevented makeRoom from removing more.
	whyNoRoom string
	saved     *Backup
	outcome   api.FullBackupOutcome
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
		return errOtherBackups(s.request.Target.URL)
	}
	if s.earlier, s.damaged, err = s.archive.List(ctx); err != nil {
		return err
	}
	for _, id := range s.damaged {
		s.noteDamage(fmt.Errorf("the description of backup %s is damaged", id))
	}
	s.history = ownHistory(s.View())
	if len(s.earlier) > 0 && !s.request.Verify {
		s.readBack(ctx, s.lastOwn().At())
	}
	if err := s.saveWithRoom(ctx); err != nil {
		return err
	}
	if s.request.Verify && !s.readBackAll(ctx) {
		s.noteDamage(errors.New("read backups back: " + s.outcome.ReadBackProblem))
	}
	s.prune(ctx)
	return nil
}

func errOtherBackups(url string) error {
	return fmt.Errorf(`%s has other backups than before: if that is expected, run "shoal backup save --all" with it again`, url)
}

// lastOwn returns the previous backup in the cluster's history, or the zero value.
func (s *saver) lastOwn() Backup {
	if own := ownedBy(s.history, s.earlier); len(own) > 0 {
		return own[len(own)-1]
	}
	return Backup{}
}

// readBack verifies the part of the target whose turn has come since a time, and reports whether it has read all of that
// part. A failure is only recorded: a target that refuses downloads may still accept the new backup.
func (s *saver) readBack(ctx context.Context, since time.Time) bool {
	r := ReadBackRequest{Since: since, Until: s.Now(), MaxBytes: math.MaxInt64, Rate: s.request.Limit}
	if limit := s.request.ReadBackLimit; limit != nil && *limit >= 0 && !s.request.Verify {
		r.MaxBytes = *limit - int64(s.outcome.ReadBack)
	}
	if r.MaxBytes <= 0 {
		return false
	}
	done, err := s.archive.ReadBack(ctx, r, s.step("reading backups back", 0))
	s.outcome.ReadBack += done.Bytes
	if done.Damage != nil {
		s.noteDamage(done.Damage)
	}
	if err != nil {
		s.outcome.ReadBackProblem = bounded([]string{err.Error()})[0]
	}
	return err == nil && !done.IsPartial
}

func (s *saver) readBackAll(ctx context.Context) bool { return s.readBack(ctx, time.Time{}) }

func (s *saver) noteDamage(err error) {
	s.outcome.Damage = cmp.Or(s.outcome.Damage, bounded([]string{err.Error()})[0])
}

// saveWithRoom saves the backup. If the target is full, it removes what the retention no longer keeps, and tries again.
func (s *saver) saveWithRoom(ctx context.Context) error {
	for {
		b, v, err := s.collect(ctx)
		if s.isFull && s.makeRoom(ctx) {
			continue
		}
		if err == nil {
			err = s.commit(ctx, b, v)
		}
		if !s.isFull && api.ReasonOf(err).Code == api.ReasonTargetFull {
			s.isFull = true
			if s.makeRoom(ctx) {
				continue
			}
		}
		switch {
		case s.isFull && err == nil:
			s.outcome.Warnings = append(s.outcome.Warnings, s.adviceForFullTarget())
		case s.isFull:
			return fmt.Errorf("%w; %s", err, s.adviceForFullTarget())
		}
		return err
	}
}

// collect has the nodes save the data and the images, and returns them with the state that they belong to. A deployment
// during the backup causes another round, which reads only the data of the changed stacks.
func (s *saver) collect(ctx context.Context) (b Backup, v *store.View, err error) {
	read := readings{}
	s.added = 0
	for round := 1; ; round++ {
		s.isFull = false
		s.outcome.Warnings = nil
		found, err := s.saveStacks(ctx, read)
		if err != nil {
			return b, nil, err
		}
		b = Backup{Added: s.added}
		s.addData(&b, found, read)
		before := versionsOf(s.View())
		if err := errors.Join(s.saveImages(ctx, &b, s.View()), ctx.Err()); err != nil {
			return b, nil, err
		}
		s.added = b.Added
		v = s.View()
		changed := changedStacks(v, before, read)
		if len(changed) == 0 {
			return b, v, nil
		}
		isHopeless := s.waited >= deploymentTimeout && slices.Equal(changed, deployingStacks(v))
		if round == maxRounds || isHopeless {
			b.IsOvertaken = true
			s.outcome.Warnings = append(s.outcome.Warnings, "services were being deployed during the backup ("+strings.Join(changed, ", ")+
				"), so their data may not match their specs, and the last consistent backup is kept")
			return b, v, nil
		}
	}
}

// changedStacks returns the sorted names of the stacks whose data or images may not belong to a state. The images were
// saved for the versions before.
func changedStacks(v *store.View, before stackVersions, read readings) []string {
	now := versionsOf(v)
	survey := volumes.NewSurvey(v)
	changed := now.changedSince(before, slices.Collect(maps.Keys(now)))
	changed = append(changed, read.outdated(survey, takeInventory(survey).names)...)
	slices.Sort(changed)
	return slices.Compact(changed)
}

// commit saves the state, which completes the backup.
func (s *saver) commit(ctx context.Context, b Backup, v *store.View) error {
	s.step("saving the cluster's state", 0)
	self, ok := v.Nodes.Get(s.self)
	if !ok {
		return errors.New("the leader's own node is not in the cluster's state")
	}
	b.describeState(v, self, s.history, s.every)
	b.Header.Saved = s.Now().UTC()
	s.prepareFiles(ctx, &b, v)
	b.Missing = bounded(b.Missing)
	b, err := s.archive.Save(ctx, b, State{View: v, Content: s.Content})
	if err != nil {
		return fmt.Errorf("save the cluster's state: %w", err)
	}
	s.saved, s.outcome.Backup = &b, new(b.summary(s.history))
	return nil
}

// describeState sets the fields of a backup that say whose state it has. self is the leader.
func (b *Backup) describeState(v *store.View, self *api.Node, h backuprules.History, every time.Duration) {
	b.Header = HeaderOf(v, self)
	b.Header.Version = release.Number
	b.Stacks = stacksOf(v)
	b.RestoredAt = h.RestoredAt
	b.Every = every
}

// prepareFiles gets the project files of a state to this manager, and notes in a backup which of them are missing.
func (s *saver) prepareFiles(ctx context.Context, b *Backup, v *store.View) {
	if s.Content == nil {
		return
	}
	for _, files := range s.Content.PrepareBackup(ctx, v) {
		b.Missing = append(b.Missing, "the project files "+files+": no manager that answers has them")
	}
}
