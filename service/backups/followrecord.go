package backups

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/moments"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// This file turns what the nodes have stored into moments.

const (
	// observationDelay is how long a result waits for those of other applications, so that one moment has them all.
	observationDelay = 2 * time.Second
	// maxQueued limits the moments that wait for their images or for the target. Later ones become a gap.
	maxQueued = 360
	// imageTimeout is how long a moment waits for an image that cannot be saved, before it counts as incomplete.
	imageTimeout = 2 * time.Minute
)

// recorder is the part of a follower that makes and stores moments.
type recorder struct {
	// observed is the last moment that was made. It is stored, or in the queue.
	observed draft
	// coveredUntil has the time up to which the moments stand for each volume. The key "" is for the cluster's state.
	coveredUntil map[string]time.Time
	queue        []draft
	// stored is the last moment at the target, and state what it has of the cluster's state.
	stored    moments.Moment
	state     savedState
	recording attempts
}

// draft is a moment whose state and images may not be stored yet.
type draft struct {
	moment moments.Moment
	backup Backup
	view   *store.View
	digest stateDigest
}

// savedState is a state at the target, with the images that it needs.
type savedState struct {
	digest  stateDigest
	id      string
	bytes   uint64
	images  []Image
	missing []string
}

// resume continues after the last stored moment, which may be the zero value.
func (f *follower) resume(last Backup) {
	f.coveredUntil = map[string]time.Time{}
	if last.moment == nil {
		return
	}
	f.stored = *last.moment
	f.observed = draft{moment: f.stored, backup: last}
	checkedAt := confirmedAt(f.stored, f.status)
	f.coveredUntil[""] = checkedAt.Add(api.MomentAccuracy)
	for _, d := range last.Data {
		c := &chain{head: d.Snapshot, headBase: f.stored.Volumes[d.Name].Base, data: d, currentAt: d.At}
		c.base = c.headBase
		if !d.IsEarlier && checkedAt.After(last.At()) {
			c.currentAt = checkedAt
		}
		f.chains[d.Name] = c
		f.coveredUntil[d.Name] = c.currentAt.Add(api.MomentAccuracy)
	}
}

// confirmedAt returns the last time at which the cluster is known to have been as in its last moment. While nothing changes,
// only the status knows that. The status of a backup that was turned on again names no moment, and so confirms none.
func confirmedAt(last moments.Moment, status api.ContinuousStatus) time.Time {
	if !status.Timeline.Until.Equal(last.At) || !haveSameOpenGaps(status.Timeline, last.Timeline) {
		return last.At
	}
	// A status has no gap while the last read and the queue are each late by less than the accuracy.
	return latest(last.At, status.CheckedAt.Add(-2*api.MomentAccuracy))
}

// observe makes a moment if anything has changed.
func (f *follower) observe(now time.Time) {
	if f.unobservedSince.IsZero() || now.Sub(f.unobservedSince) < observationDelay && slices.ContainsFunc(f.apps, f.isAwaited) {
		return
	}
	f.unobservedSince = time.Time{}
	if len(f.queue) >= maxQueued {
		return
	}
	if f.digest == (stateDigest{}) {
		f.digest = digestOf(f.survey.View())
	}
	d := f.newDraft(now)
	coverage := f.coverage(now)
	before := f.observed.moment
	d.moment.Timeline.Gaps = nextGaps(before.Timeline.Gaps, coverage, now)
	hasOtherData := !maps.Equal(d.moment.Volumes, before.Volumes)
	hasOtherState := d.digest != f.observed.digest || !haveSameOpenGaps(d.moment.Timeline, before.Timeline)
	if hasOtherData || hasOtherState {
		at := now
		if !hasOtherState && len(d.backup.Data) > 0 {
			at = slices.MaxFunc(d.backup.Data, func(a, b Data) int { return a.At.Compare(b.At) }).At
		}
		at = latest(at, before.At).Truncate(time.Millisecond).Add(time.Millisecond)
		d.moment.At, d.backup.Header.Saved = at, at
		d.moment.Timeline.Gaps = nextGaps(before.Timeline.Gaps, coverage, at)
		d.moment.Timeline.Deployments = nextDeployments(before.Timeline.Deployments, d.view)
		d.moment = d.moment.Follow(before)
		f.observed = d
		f.queue = append(f.queue, d)
	}

	f.coveredUntil = map[string]time.Time{"": now.Add(api.MomentAccuracy)}
	for name, c := range f.chains {
		f.coveredUntil[name] = c.currentAt.Add(c.accuracy())
	}
}

// isAwaited reports whether a result for an application is probably about to arrive.
func (f *follower) isAwaited(app application) bool {
	return f.isOutdated(app) || slices.ContainsFunc(app.volumes, func(name string) bool { return f.chains[name].reading.isRunning() })
}

// isBehind reports whether the next moment does not have a volume as it is.
func (f *follower) isBehind(name string, app application, now time.Time) bool {
	c := f.chains[name]
	return !c.hasData() || now.Sub(c.currentAt) > c.accuracy() || !f.versions.hasCodeOf(c.versions, app.stacks)
}

// newDraft returns the cluster as it is known now, without a time.
func (f *follower) newDraft(now time.Time) draft {
	v := f.survey.View()
	d := draft{view: v, digest: f.digest}
	d.moment = moments.Moment{History: f.history, Every: f.plan.Every, Volumes: map[string]moments.Volume{}}
	d.moment.Timeline.Span = f.plan.KeepContinuous
	b := &d.backup
	if self, exists := v.Nodes.Get(f.self); exists {
		b.describeState(v, self, f.history, f.plan.Every)
	}
	d.moment.Node = b.Header.Manager.Hostname
	b.Deploying = deployingStacks(v)
	b.Missing = slices.Clone(f.found.anonymous)
	b.takeEarlier(Backup{}, f.found.unsaved)
	for _, app := range f.apps {
		for _, name := range app.volumes {
			c := f.chains[name]
			data := c.data
			data.IsEarlier = f.isBehind(name, app, now)
			if data.IsEarlier {
				b.Missing = append(b.Missing, "the latest changes of volume "+name+": "+cmp.Or(c.problem(), "they were still being stored"))
			}
			for _, skipped := range c.skipped {
				b.Missing = append(b.Missing, "volume "+name+": "+skipped)
			}
			if !c.hasData() {
				b.Absent = append(b.Absent, name)
				continue
			}
			b.Data = append(b.Data, data)
			d.moment.Volumes[name] = moments.Volume{Snapshot: data.Snapshot, Base: c.base, Group: data.Group}
		}
	}
	return d
}

func (c *chain) problem() string {
	if c.head == "" {
		return cmp.Or(c.basing.problem, c.reading.problem)
	}
	return c.reading.problem
}

// coverage compares the next moment with the last one.
func (f *follower) coverage(now time.Time) []appCoverage {
	// The time of the moment is rounded up, so it may be after now.
	afterMoment := now.Add(time.Second)
	whyStopped := f.whyStateWasLate(now)
	all := []appCoverage{{uncoveredFrom: cmp.Or(f.coveredUntil[""], afterMoment), hasChanged: f.digest != f.observed.digest, why: whyStopped}}
	for _, app := range f.apps {
		covered := appCoverage{volumes: app.volumes, stacks: app.stacks, uncoveredFrom: afterMoment}
		isOnlyNew := true
		for _, name := range app.volumes {
			c := f.chains[name]
			covered.uncoveredFrom = earliest(covered.uncoveredFrom, cmp.Or(f.coveredUntil[name], afterMoment))
			covered.hasChanged = covered.hasChanged || c.data.Snapshot != f.observed.moment.Volumes[name].Snapshot
			if f.isBehind(name, app, now) {
				covered.isBehind = true
				covered.why = cmp.Or(covered.why, c.problem())
				isOnlyNew = isOnlyNew && !c.hasData()
			}
		}
		if covered.isBehind && isOnlyNew && covered.why == "" {
			covered.isFirstCopy = true
			covered.why = "the first copy of the data was being stored"
		}
		covered.why = cmp.Or(covered.why, whyStopped)
		all = append(all, covered)
	}
	return all
}

func (f *follower) whyStateWasLate(now time.Time) string {
	if f.observed.view == nil && f.coveredUntil[""].Before(now) {
		return "no manager was running the backup"
	}
	return ""
}

// startRecording stores the oldest moment of the queue.
func (f *follower) startRecording(ctx context.Context, now time.Time) {
	if len(f.queue) == 0 || !f.recording.isDue(now) {
		return
	}
	f.recording.since = now
	d, stored, state := f.queue[0], f.stored, f.state
	s := &saver{leader: f.leader, activity: &activity{}, request: f.plan, archive: f.archive, history: f.history}
	f.inBackground(ctx, func() func() {
		var err error
		if d.digest != state.digest {
			state, err = s.saveStateOf(ctx, d, state, now.Sub(d.moment.At) < imageTimeout)
		}
		if err == nil {
			stored, err = s.saveMoment(ctx, d, state, stored)
		}
		return func() {
			f.recording.end(err, f.Now(), api.MomentEvery)
			f.state = state
			if err == nil {
				f.stored = stored
				f.queue = slices.Delete(f.queue, 0, 1)
			}
		}
	})
}

// saveStateOf stores the images and the state of a moment. After an error, it returns the state before.
func (s *saver) saveStateOf(ctx context.Context, d draft, before savedState, mayWait bool) (savedState, error) {
	var b Backup
	if err := errors.Join(s.saveImages(ctx, &b, d.view), ctx.Err()); err != nil {
		return before, err
	}
	s.prepareFiles(ctx, &b, d.view)
	isNew := func(missing string) bool { return !slices.Contains(before.missing, missing) }
	if mayWait && slices.ContainsFunc(b.Missing, isNew) {
		return before, errors.New("cannot save " + strings.Join(b.Missing, "; "))
	}
	id, bytes, err := s.archive.SaveState(ctx, s.history.Name(), State{View: d.view, Content: s.Content})
	if err != nil {
		return before, fmt.Errorf("save the cluster's state: %w", err)
	}
	return savedState{digest: d.digest, id: id, bytes: bytes, images: b.Images, missing: b.Missing}, nil
}

// saveMoment stores a moment as the successor of the last one.
func (s *saver) saveMoment(ctx context.Context, d draft, state savedState, last moments.Moment) (m moments.Moment, err error) {
	m, b := d.moment, d.backup
	m.State = state.id
	b.Images = state.images
	b.Missing = bounded(slices.Concat(b.Missing, state.missing))
	for _, image := range b.Images {
		m.Images = append(m.Images, image.Snapshot)
	}
	if m.Contents, err = json.Marshal(momentContents{Backup: b, StateBytes: state.bytes}); err != nil {
		return m, err
	}
	m = m.Follow(last)
	return m, s.archive.SaveMoment(ctx, m)
}
