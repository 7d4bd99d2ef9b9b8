package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/lib/moments"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// follower runs the continuous backup at one target. One goroutine owns all its fields. Work that waits for a node or for
// the target runs in the background, so a slow application or a slow target delays nothing else.
type follower struct {
	leader
	targetID string
	plan     api.FullBackupRequest
	history  backuprules.History
	// archive is nil until the target is open.
	archive Archive
	opening attempts
	// opened is set by the background work that opens the target. So the archive is closed even if that result is dropped.
	opened Archive

	running sync.WaitGroup
	// results has the functions that finish background work on the follower's goroutine.
	results chan func()

	// survey, found and apps describe the state with the index surveyed.
	surveyed uint64
	survey   *volumes.Survey
	found    inventory
	apps     []application
	versions stackVersions
	digest   stateDigest

	chains map[string]*chain // by volume name
	// tickAt is when the applications are read next. Reading them together lets one moment serve them all.
	tickAt time.Time
	// unobservedSince is when the first result arrived that no observation has yet, or zero.
	unobservedSince time.Time
	isCheckingPaths bool
	// repairedRun is the last scheduled backup whose damage has led to new bases.
	repairedRun string

	recorder
	reporter
	pruning attempts
}

// attempts is the state of work that is repeated after a failure.
type attempts struct {
	// since is when the running attempt began, or zero.
	since    time.Time
	nextAt   time.Time
	failures int
	problem  string
}

func (a *attempts) isRunning() bool { return !a.since.IsZero() }

func (a *attempts) isDue(now time.Time) bool { return !a.isRunning() && !now.Before(a.nextAt) }

// end records the result of an attempt. After a failure, the delay grows up to maxDelay.
func (a *attempts) end(err error, now time.Time, maxDelay time.Duration) {
	if err == nil {
		*a = attempts{}
		return
	}
	*a = attempts{nextAt: now.Add(reconcile.Delay(retryDelay, maxDelay, a.failures)), failures: a.failures + 1}
	a.problem = bounded([]string{err.Error()})[0]
}

// isFollowed reports whether the continuous backup at a target should run.
func isFollowed(v *store.View, t *api.FullBackupTarget) bool {
	return t.Plan.Every > 0 && t.Plan.IsContinuous() && !isRestoringCluster(v)
}

// follow runs the continuous backup at a target until ctx is canceled.
func (l leader) follow(ctx context.Context, targetID string) {
	for ctx.Err() == nil {
		t, exists := l.View().FullBackupTargets.Get(targetID)
		if !exists || !isFollowed(l.View(), t) {
			notify.Sleep(ctx, time.Second) // The caller may not notice that the backup was off, if it is soon turned on again.
			continue
		}
		f := &follower{leader: l, targetID: targetID, plan: t.Plan, results: make(chan func()), chains: map[string]*chain{}}
		f.history = ownHistory(l.View())
		f.status = *cmp.Or(t.Continuous, &api.ContinuousStatus{})
		f.run(ctx, t.Repository)
	}
}

// run returns when ctx is canceled, or when the target has to be opened anew.
func (f *follower) run(ctx context.Context, repository string) {
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		f.running.Wait()
		if f.opened != nil {
			_ = f.opened.Close() // All writes have returned their results.
		}
	}()
	for {
		v := f.View()
		t, exists := v.FullBackupTargets.Get(f.targetID)
		if !exists || t.Repository != repository || t.Plan.FullBackupAccess != f.plan.FullBackupAccess || f.mustReopen() {
			return
		}
		f.plan = t.Plan
		now := f.Now().UTC()
		if f.archive == nil {
			f.startOpening(ctx, repository, now)
		} else {
			f.takeSurvey(v, t, now)
			f.startReads(ctx, now)
			f.observe(now)
			f.startRecording(ctx, now)
			f.startPruning(ctx, now)
		}
		f.startReport(ctx, now)

		select {
		case <-ctx.Done():
			return
		case finish := <-f.results:
			finish()
		case <-time.After(f.wakeAt(now).Sub(now)):
		}
	}
}

// wakeAt returns the next time at which something is due without a result.
func (f *follower) wakeAt(now time.Time) time.Time {
	wake := now.Add(api.MomentEvery)
	times := []time.Time{f.tickAt, f.opening.nextAt, f.recording.nextAt, f.unobservedSince.Add(observationDelay)}
	for _, c := range f.chains {
		times = append(times, c.reading.nextAt, c.basing.nextAt)
	}
	for _, at := range times {
		if at.After(now) {
			wake = earliest(wake, at)
		}
	}
	return wake
}

// inBackground runs work on another goroutine, and then the function that it returns on the follower's goroutine.
func (f *follower) inBackground(ctx context.Context, work func() (finish func())) {
	f.running.Go(func() {
		select {
		case f.results <- work():
		case <-ctx.Done():
		}
	})
}

// startOpening opens the target, and continues the timeline that the cluster's history has there.
func (f *follower) startOpening(ctx context.Context, repository string, now time.Time) {
	if !f.opening.isDue(now) {
		return
	}
	f.opening.since = now
	options := OpenOptions{FullBackupAccess: f.plan.FullBackupAccess, ClusterID: f.history.ClusterID}
	f.inBackground(ctx, func() func() {
		archive, last, err := openTimeline(ctx, f.open, options, repository, f.history)
		f.opened = archive
		return func() {
			// Each attempt derives the key, which takes 128 MiB for a moment.
			f.opening.end(err, f.Now(), time.Minute)
			if err != nil {
				f.Log.Warn("cannot continue the continuous backup", zap.String("target", options.Target.URL), zap.Error(err))
				return
			}
			f.archive = archive
			f.resume(last)
		}
	})
}

// openTimeline returns an archive with the last moment of a history, which is the zero value if there is none.
func openTimeline(ctx context.Context, open Opener, o OpenOptions, repository string, h backuprules.History) (_ Archive, last Backup, err error) {
	archive, err := open(ctx, o)
	if err != nil {
		return nil, last, err
	}
	if archive.ID() != repository {
		return nil, last, errors.Join(errOtherBackups(o.Target.URL), archive.Close())
	}
	if last, err = prepareTimeline(ctx, archive, h); err != nil {
		return nil, last, errors.Join(err, archive.Close())
	}
	return archive, last, nil
}

func prepareTimeline(ctx context.Context, archive Archive, h backuprules.History) (last Backup, _ error) {
	if err := archive.PrepareMoments(ctx); err != nil {
		return last, err
	}
	index, err := moments.Open(ctx, archive)
	if err != nil {
		return last, fmt.Errorf("list the moments: %w", err)
	}
	if m := index.NewestOf(h.Name()); !m.At.IsZero() {
		return backupOf(m)
	}
	return last, nil
}
