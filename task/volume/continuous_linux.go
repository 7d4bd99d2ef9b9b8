package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/volume/mirror"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

const (
	// verifyInterval is how often the replica of an idle volume is checked.
	verifyInterval = 10 * time.Minute
	// maxJobGap is the time between two jobs after which the replica is checked, because the leader may have removed it.
	maxJobGap = 5 * time.Second
	// maxLongPauses is the number of consecutive rounds that may reach the limit of a pause before the job fails.
	maxLongPauses = 3
	// maxRepeats is the number of consecutive rounds that may miss a writer or lose events before the job fails.
	maxRepeats = 8
	// maxDisturbed is the number of consecutive pauses with a change after which the writer counts as a process of the host.
	maxDisturbed = 4
	// auditSize is the number of files that a round checks although the kernel has reported no change.
	auditSize = 256
)

// continuousJob runs the rounds of a stream for one period.
type continuousJob struct {
	*stream
	agent    *Agent
	job      api.VolumeJob
	progress *atomic.Uint64

	report       api.ReplicationReport
	sent         uint64
	longestPause time.Duration
}

// sendContinuously keeps the volume replicas on another node up to date for the period of a job.
func (a *Agent) sendContinuously(ctx context.Context, s *stream, job api.VolumeJob, progress *atomic.Uint64) (api.JobResult, error) {
	s.isContinuous.Store(true)
	start := time.Now()
	if start.Sub(s.jobEndAt) > maxJobGap {
		s.needsCheck.Store(true)
	}
	c := continuousJob{stream: s, agent: a, job: job, progress: progress}
	end := start.Add(job.Continuous)
	if s.syncedAt.IsZero() {
		end = start // The leader should learn at once that there is a replica.
	}
	if err := c.runUntil(ctx, end); err != nil {
		s.needsCheck.Store(true)
		return api.JobResult{}, err
	}
	s.jobEndAt = time.Now()
	return c.result(start), nil
}

// runUntil runs rounds until the given time, and longer if the state of the replica is not known.
func (c *continuousJob) runUntil(ctx context.Context, end time.Time) error {
	for {
		due := later(time.Now(), c.nextAt)
		isOver := !due.Before(end) && !c.needsCheck.Load() && !c.syncedAt.IsZero()
		if isOver {
			due = end
		}
		if !notify.Sleep(ctx, time.Until(due)) || isOver {
			return ctx.Err()
		}
		if err := c.round(ctx); err != nil {
			return err
		}
	}
}

func (c *continuousJob) result(start time.Time) api.JobResult {
	age := time.Since(c.syncedAt)
	report := c.report
	report.Period = time.Since(start)
	report.InSync = c.isIdle
	if !c.isIdle {
		report.Lag = max(report.Lag, age)
		report.Slow = c.slow
		if c.longPauses >= maxLongPauses {
			report.Problem = c.longPauseError().Error()
		}
	}
	return api.JobResult{Bytes: c.last.Bytes, Warnings: c.last.Warnings, Sent: c.sent, Age: age, Paused: c.longestPause, Replication: &report}
}

// round sends the changes of the volumes, if there are any.
func (c *continuousJob) round(ctx context.Context) (err error) {
	start := time.Now()
	c.nextAt = start.Add(c.agent.streams.interval)
	if c.isIdle, err = c.checkVolumes(ctx); err != nil {
		return err
	}
	needsCheck := c.needsCheck.Swap(false)
	if c.isIdle && (needsCheck || time.Since(c.contactAt) > verifyInterval) {
		t := c.newTransfer()
		t.options.Verify = true
		t.offer.Recheck = time.Since(c.contactAt) > verifyInterval
		t.offer.At = start.UTC()
		if err := c.transfer(ctx, t); err != nil && !errors.Is(err, mirror.ErrOutdated) {
			return err
		}
		c.isIdle = c.isCommitted
		needsCheck = !c.isCommitted
	}
	if c.isIdle {
		c.syncedAt = start
		return nil
	}
	err = c.sendChanges(ctx)
	if needsCheck && !c.isCommitted {
		c.needsCheck.Store(true)
	}
	return err
}

// checkVolumes prepares the volumes for a round, and reports whether they are the same as in the last transfer.
func (c *continuousJob) checkVolumes(ctx context.Context) (isUnchanged bool, _ error) {
	for _, volume := range c.job.Volumes {
		if err := c.prepare(ctx, volume); err != nil {
			return false, err
		}
	}
	if !c.isCommitted {
		return false, nil
	}
	start := time.Now()
	for name, v := range c.volumes {
		if ok, err := v.history.Unchanged(ctx, v.Dir); err != nil {
			return false, fmt.Errorf("read volume %s: %w", name, err)
		} else if !ok {
			return false, nil
		}
	}
	// A single slow check says little: it may have waited for the disk.
	took := time.Since(start)
	c.nextAt = later(c.nextAt, start.Add(min(took, c.lastCheck)*checkRatio))
	c.lastCheck = took
	return true, nil
}

// prepare finds the directory of a volume, and tracks its changes.
func (c *continuousJob) prepare(ctx context.Context, volume api.JobVolume) error {
	v := c.volumes[volume.Name]
	found, now, err := c.agent.source(ctx, volume)
	if err != nil {
		return err
	}
	if found.Dir != v.Dir || now.Directory != v.seen.Directory {
		c.agent.streams.untrack(v) // The volume may be on another file system now.
	}
	if !reflect.DeepEqual(now, v.seen) {
		c.isCommitted = false // The replica needs the new record.
	}
	v.local = found
	v.seen = now
	c.agent.streams.track(ctx, v, c.agent.Log)
	v.history.Baseline.Audit(auditSize)
	return nil
}

// confirmPause returns an error if a volume has changed while the group was read. That reveals a container that has run for too
// short a time to be listed. A process of the host is never paused, and must not prevent replication.
func (c *continuousJob) confirmPause([]task.VolumeUser) error {
	for name, v := range c.volumes {
		if v.history.Baseline.HasChangedSincePass() {
			return c.disturbed.count(name)
		}
	}
	c.disturbed = 0
	return nil
}

// disturbances is the number of consecutive pauses during which a volume has changed.
type disturbances int

// count adds a pause, and returns an error unless the writer counts as a process of the host by now.
func (d *disturbances) count(volume string) error {
	*d++
	if *d > maxDisturbed {
		return nil
	}
	return fmt.Errorf("%w: volume %s has changed during the pause", errWritersChanged, volume)
}

// sendChanges makes one transfer. A pause that reaches its limit is only an error if that happens repeatedly.
func (c *continuousJob) sendChanges(ctx context.Context) error {
	if !notify.Sleep(ctx, time.Until(c.budget.nextPause())) { // Another replica may have used the budget.
		return ctx.Err()
	}
	start := time.Now()
	var paused time.Duration
	t := c.newTransfer()
	isFallback := c.isFallbackDue(start)
	if !isFallback {
		t.pause = pauseLimit{longest: c.agent.streams.longestPause, isStrict: true}
	}
	t.pause.confirm = c.confirmPause
	if isFallback {
		c.disturbed = max(c.disturbed, maxDisturbed-1) // A long pause is worth only one repetition.
	}
	t.pause.ended = func(length time.Duration) {
		paused = length
		if isFallback {
			length = min(length, shortPause) // The whole pause could delay the next transfer for half an hour.
		}
		c.budget.spend(time.Now(), length)
	}
	err := c.transfer(ctx, t)
	c.report.Paused += paused
	c.longestPause = max(c.longestPause, paused)
	c.schedule(start)
	c.agent.Log.Debug("replication round ended", zap.String("volume", c.job.Volumes[0].Name),
		zap.Duration("took", time.Since(start)), zap.Duration("paused", paused), zap.Error(err))
	if isFallback && err != nil && (paused > 0 || errors.Is(err, errLongPause)) {
		c.delayFallback(time.Now())
	}
	if errors.Is(err, errLongPause) && !isFallback {
		return c.countLongPause()
	} else if err != nil {
		return c.repeatIfPassing(err)
	}
	c.repeats = 0
	if !c.syncedAt.IsZero() {
		c.report.Lag = max(c.report.Lag, time.Since(c.syncedAt))
	}
	c.syncedAt = c.contactAt.Add(-c.last.Age)
	if !isFallback || paused < c.agent.streams.longestPause {
		c.longPauses = 0
	}
	c.failedFallbacks = 0
	c.fallbackRetryAt = time.Time{}
	c.report.Rounds++
	return nil
}

// repeatIfPassing schedules another round at once if the reason for a failure has probably passed. It returns other errors.
func (c *continuousJob) repeatIfPassing(err error) error {
	isPassing := errors.Is(err, errWritersChanged) || errors.Is(err, tree.ErrWritten) || errors.Is(err, tree.ErrEventsLost)
	if !isPassing || c.repeats >= maxRepeats {
		return err
	}
	c.repeats++
	c.nextAt = time.Now().Add(freezeRetry)
	return nil
}

// schedule delays the next round if the round that began at start was expensive.
func (c *continuousJob) schedule(start time.Time) {
	due := c.budget.nextPause()
	untracked := c.whyUntracked()
	if untracked != "" && !c.syncedAt.IsZero() {
		due = later(due, start.Add(time.Since(start)*readRatio))
	}
	c.slow = ""
	if due.After(later(c.nextAt, time.Now())) {
		c.nextAt = due
		c.slow = cmp.Or(untracked, "more frequent transfers would pause the containers for more than 2% of the time")
	}
}

func (c *continuousJob) countLongPause() error {
	c.longPauses++
	if c.longPauses < maxLongPauses || c.isFallbackDue(time.Now()) {
		return nil
	}
	return c.longPauseError()
}

func (c *continuousJob) longPauseError() error {
	likely := likelyLongPause(c.volumes[c.job.Volumes[0].Name].watcher)
	return fmt.Errorf("%w of %s: %s; meanwhile, the volume is replicated periodically with longer pauses, as with %s",
		errLongPause, c.agent.streams.longestPause, cmp.Or(c.whyUntracked(), likely), api.CopiesLabel)
}

func (c *continuousJob) whyUntracked() string {
	for _, volume := range c.job.Volumes {
		if why := c.volumes[volume.Name].whyUntracked(); why != "" {
			return why
		}
	}
	return ""
}

func (c *continuousJob) newTransfer() transfer {
	t := newTransfer(c.job, c.progress)
	t.stream = c.stream
	return t
}

func (c *continuousJob) transfer(ctx context.Context, t transfer) error {
	r, err := c.agent.sendAll(ctx, t)
	c.sent += r.Sent
	c.isCommitted = err == nil
	if c.isCommitted {
		c.last = r
		c.contactAt = time.Now()
	}
	return err
}
