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

	"shoal/cluster/api"
	"shoal/cluster/lib/notify"
	"shoal/task/volume/mirror"
)

const (
	// verifyInterval is how often the replica of an idle volume is checked.
	verifyInterval = 10 * time.Minute
	// maxJobGap is the time between two jobs after which the replica is checked, because the leader may have removed it.
	maxJobGap = 5 * time.Second
	// maxLongPauses is the number of consecutive rounds that may reach the limit of a pause before the job fails.
	maxLongPauses = 3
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
func (a *Agent) sendContinuously(ctx context.Context, job api.VolumeJob, progress *atomic.Uint64) (api.JobResult, error) {
	if job.Final || job.Version != "" {
		return api.JobResult{}, fmt.Errorf("a continuous transfer cannot have Final (%t) or Version (%q)", job.Final, job.Version)
	}
	s, release := a.streams.acquire(job)
	defer release()
	if err := s.running.take(ctx); err != nil {
		return api.JobResult{}, err
	}
	defer s.running.release()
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
		found, now, err := c.agent.source(ctx, volume)
		if err != nil {
			return false, err
		}
		v := c.volumes[volume.Name]
		if found.Dir != v.dir || now.Directory != v.record.Directory {
			c.agent.streams.untrack(v) // The volume may be on another file system now.
		}
		if !reflect.DeepEqual(now, v.record) {
			c.isCommitted = false // The replica needs the new record.
		}
		v.dir = found.Dir
		v.record = now
		c.agent.streams.track(ctx, v, c.agent.Log)
	}
	if !c.isCommitted {
		return false, nil
	}
	start := time.Now()
	for name, v := range c.volumes {
		if ok, err := v.history.Unchanged(ctx, v.dir); err != nil {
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
	if isFallback && err != nil && paused > 0 {
		c.delayFallback(time.Now())
	}
	if errors.Is(err, errLongPause) && !isFallback {
		return c.countLongPause()
	} else if err != nil {
		return err
	}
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
	const likely = "the disk may be overloaded, or the volume may have very many files, or large files whose writes cannot be tracked"
	return fmt.Errorf("%w of %s: %s; meanwhile, the volume is replicated periodically with longer pauses, as with %s",
		errLongPause, c.agent.streams.longestPause, cmp.Or(c.whyUntracked(), likely), api.CopiesLabel)
}

func (c *continuousJob) whyUntracked() string {
	for _, volume := range c.job.Volumes {
		if err := c.volumes[volume.Name].untracked; err != nil {
			return fmt.Sprintf("changed files are read completely, because writes cannot be tracked (%v)", err)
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
