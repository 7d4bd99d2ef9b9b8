package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// maxChangeInterval limits the interval that a node asks for.
const maxChangeInterval = 5 * time.Minute

// changeJob is one round of a continuous backup: it stores the changes of all volumes of a job from one short pause.
type changeJob struct {
	agent   *Agent
	job     api.VolumeJob
	members []changeMember
	read    moment
	// interval is how long the node should rest if it had to read more than the changes.
	interval time.Duration
	paused   time.Duration
}

type changeMember struct {
	*backupMember
	state *chainVolume
	// added is the size of the member's changes at the target.
	added int64
}

// saveChanges runs a JobSaveChanges. It stores the changes of all volumes, or of none.
func (a *Agent) saveChanges(ctx context.Context, job api.VolumeJob) (r api.JobResult, err error) {
	ctx = target.WithLimit(ctx, int64(job.Limit))
	c := &changeJob{agent: a, job: job}
	key := connectionKey{target: job.Backup.Target, dataKey: job.Backup.Passphrase, history: job.History}
	conn, release := a.chains.connections.acquire(key, func() *connection { return new(connection) })
	defer func() {
		if errors.Is(err, backup.ErrWrite) {
			release(0) // A directory may have been mounted again.
		} else {
			release(streamExpiry)
		}
	}()
	if err := a.connect(ctx, conn, job); err != nil {
		return r, err
	}

	members := membersOf(job)
	byName := func(a, b *backupMember) int { return strings.Compare(a.Name, b.Name) }
	for _, m := range slices.SortedFunc(slices.Values(members), byName) {
		state, release := a.chains.volumes.acquire(chainKey{dataKey: key.dataKey, volume: m.Name}, func() *chainVolume {
			return &chainVolume{turn: newContextMutex(), streams: &a.streams, longPauses: map[string]longPauses{}}
		})
		defer func() { release(streamExpiry + c.interval) }()
		if err := state.turn.take(ctx); err != nil {
			return r, err
		}
		defer state.turn.release()
		if err := a.follow(ctx, state, m, conn.store); err != nil {
			return r, err
		}
		c.members = append(c.members, changeMember{backupMember: m, state: state})
	}
	if err := c.runUnlessHopeless(ctx, conn.changes); err != nil {
		return r, withTargetFull(err)
	}
	return c.result(), nil
}

func withTargetFull(err error) error {
	if backup.MayBeFull(err) {
		return api.WithCode(err, api.ReasonTargetFull)
	}
	return err
}

// runUnlessHopeless rests after jobs that keep exceeding the pause. Each of them has read and uploaded all changes in vain.
func (c *changeJob) runUnlessHopeless(ctx context.Context, changes *backup.Repository) error {
	failures, key := c.members[0].state.longPauses, strings.Join(namesOf(c.job), "/")
	before, start := failures[key], time.Now()
	if start.Before(before.retryAt) {
		return before.err
	}
	err := c.run(ctx, changes)
	if !errors.Is(err, errLongPause) {
		delete(failures, key)
		return err
	}
	next := longPauses{count: before.count + 1, err: err}
	if next.count >= maxLongPauses {
		next.retryAt = time.Now().Add(min(time.Since(start)*checkRatio, fallbackRetryMax))
	}
	failures[key] = next
	return err
}

func (c *changeJob) run(ctx context.Context, changes *backup.Repository) error {
	if err := c.agent.takePauseSteps(ctx, c.job.JointPause, api.PauseStarted); err != nil {
		return err
	}
	start := time.Now()
	c.read.set()
	isIdle, err := c.isIdle(ctx)
	switch {
	case err != nil:
		return err
	case isIdle:
		c.pace(time.Since(start) * checkRatio)
		return c.stayIdle(ctx)
	}
	segment := changes.NewSegment(c.series(changes))
	err = c.capture(ctx, segment)
	if errors.Is(err, errLongPause) {
		return fmt.Errorf("%w of %s: %s", errLongPause, shortPause, cmp.Or(c.whyUntracked(), likelyLongPause(c.members[0].state.watcher)))
	} else if err != nil {
		return err
	}
	c.pace(time.Since(start) * readRatio)
	return c.commit(ctx, segment)
}

// isIdle reports whether all volumes still have the files of their last snapshots.
func (c *changeJob) isIdle(ctx context.Context) (bool, error) {
	for _, m := range c.members {
		if !m.state.isConsistent {
			return false, nil
		}
		if isSame, err := tree.Unchanged(ctx, m.source.dir, m.options()); err != nil {
			return false, fmt.Errorf("read volume %s: %w", m.Name, err)
		} else if !isSame {
			return false, nil
		}
	}
	return true, nil
}

// stayIdle takes the place of a pause if other nodes pause at the same time. Volumes that are unchanged afterwards were
// unchanged during that pause.
func (c *changeJob) stayIdle(ctx context.Context) error {
	if c.job.JointPause == "" {
		return nil
	}
	steps := []api.PauseStep{api.PauseGathered, api.PauseCatchUp, api.PauseReady, api.PauseFreeze, api.PauseFrozen, api.PauseResume}
	if err := c.agent.takePauseSteps(ctx, c.job.JointPause, steps...); err != nil {
		return err
	}
	isIdle, err := c.isIdle(ctx)
	if err == nil && !isIdle {
		return fmt.Errorf("%w: a volume has changed while the other nodes were paused", errWritersChanged)
	}
	return err
}

func (m changeMember) options() tree.Options {
	return tree.Options{
		Baseline:        &m.state.history.Baseline,
		Hashes:          m.state.history.Hashes,
		File:            m.source.file,
		SpoolDir:        m.source.spoolDir,
		SkipUnsupported: true,
	}
}

func (c *changeJob) series(changes *backup.Repository) *backup.Series {
	first := c.members[0].state
	if history := changes.HistoryName(); first.series == nil || first.seriesOf != history {
		first.series, first.seriesOf = backup.NewSeries(history), history
	}
	return first.series
}

// capture reads the changes of all volumes into a segment.
func (c *changeJob) capture(ctx context.Context, segment *backup.Segment) error {
	var paused []api.JobVolume
	for _, m := range c.members {
		if m.job.Pause {
			paused = append(paused, m.JobVolume)
		}
	}
	limit := pauseLimit{
		longest:    shortPause,
		isStrict:   true,
		jointPause: c.job.JointPause,
		confirm:    c.confirmPause,
		ended:      func(length time.Duration) { c.paused = length },
	}
	group, ctx := errgroup.WithContext(ctx)
	gather := c.agent.gatherer(ctx, c.job.JointPause, len(paused))
	pause := c.agent.pauser(paused, limit, &c.read)
	for _, m := range c.members {
		o := m.options()
		o.SpoolLimit = int64(freeSpace(m.source.spoolDir))/2/int64(len(c.members)) + 1
		o.Busy = !m.job.Pause
		if m.job.Pause {
			o.Gather = func(context.Context) error { return gather() }
			o.CheckPause = c.agent.pauseCheck(paused, limit)
			o.Pause = pause
		}
		group.Go(func() (err error) {
			m.state.skipped, err = segment.Capture(ctx, m.state.chain, m.source.dir, o, m.source.labelsOf(m.JobVolume))
			return err
		})
	}
	err := group.Wait()
	if len(paused) < len(c.members) {
		c.read.set() // A volume without a pause may have writes up to now.
	}
	return err
}

func (c *changeJob) confirmPause([]task.VolumeUser) error {
	for _, m := range c.members {
		if m.job.Pause && m.state.history.Baseline.HasChangedSincePass() {
			return c.members[0].state.disturbed.count(m.Name)
		}
	}
	c.members[0].state.disturbed = 0
	return nil
}

func (c *changeJob) commit(ctx context.Context, segment *backup.Segment) error {
	if err := segment.Commit(ctx); err != nil {
		return err
	}
	for i, m := range c.members {
		m.state.isConsistent = true
		if last := m.state.chain.Last(); last.ID != m.From {
			c.members[i].added = last.Added
		}
	}
	return nil
}

// pace sets the interval from the time that the node should rest after this job. A single slow job says little: it may have
// waited for the disk.
func (c *changeJob) pace(rest time.Duration) {
	first := c.members[0].state
	if c.whyUntracked() != "" {
		c.interval = min(rest, first.lastWork, maxChangeInterval)
	}
	first.lastWork = rest
}

func (c *changeJob) whyUntracked() string {
	for _, m := range c.members {
		if !m.job.Pause {
			return "each round checks all files, because the volume has " + api.PauseLabel + "=false"
		}
		if why := m.state.whyUntracked(); why != "" {
			return why
		}
	}
	return ""
}

func (c *changeJob) result() api.JobResult {
	r := api.JobResult{Age: c.read.age(), Paused: c.paused}
	for _, m := range c.members {
		saved := api.MemberResult{
			Name:     m.Name,
			Snapshot: backup.Listing{}.Describe(m.state.chain.Last()),
			Warnings: slices.Concat(m.source.skipped, m.state.skipped),
		}
		saved.Snapshot.At = time.Time{} // The leader uses its own clock.
		saved.Snapshot.Added = uint64(m.added)
		saved.Repository.Incomplete = len(saved.Warnings) > 0
		saved.Repository.Changes.NeedsBase = m.state.chain.NeedsBase()
		if c.interval > api.MomentEvery {
			saved.Repository.Changes.Interval = c.interval
			saved.Repository.Changes.Slow = c.whyUntracked()
		}
		if m.Name == c.job.Volumes[0].Name {
			r.Snapshots = []api.VolumeSnapshot{saved.Snapshot}
			r.Repository = &saved.Repository
			r.Warnings = saved.Warnings
		} else {
			r.With = append(r.With, saved)
		}
	}
	return r
}
