package backups

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// This file has the nodes store the changes of a continuous backup.

// chain is what a follower knows about one volume.
type chain struct {
	// head is the snapshot that the next changes continue, and headBase its base. Both are "" until there is a base.
	head, headBase string
	// nextBase replaces them when no read is running.
	nextBase  string
	needsBase bool
	// repairedAt is api.Volume.RepairedAt from before head was read.
	repairedAt time.Time

	// data is what the next moment has of the volume. It is older than head if the rest of the application could not be read.
	data    Data
	base    string
	skipped []string
	// versions are those of the stacks while data was read. They are nil if that is not known.
	versions stackVersions
	// currentAt is the last time at which the volume was known to have this data, together with the rest of its application.
	currentAt time.Time
	changes   api.ChangesReport

	reading, basing attempts
}

// accuracy returns the longest span of writes that the volume's moments are expected to miss.
func (c *chain) accuracy() time.Duration { return api.MomentAccuracy + c.changes.Interval }

func (c *chain) hasData() bool { return c.data.Snapshot != "" }

// wasRestored reports whether a volume's data may have been replaced since head was read. The node has the new data
// before the restore has ended.
func (c *chain) wasRestored(v *store.View, name string) bool {
	vol, exists := v.Volumes.One(store.ByName, name)
	if !exists {
		return false
	}
	isArriving := vol.Operation != nil && vol.Operation.Phase == api.PhaseArriving
	return isArriving || !vol.RepairedAt.Equal(c.repairedAt)
}

// application is data that is read together, with the stacks and the other services that use it.
type application struct{ volumes, stacks []string }

// takeSurvey finds the data that belongs in the backup.
func (f *follower) takeSurvey(v *store.View, t *api.FullBackupTarget, now time.Time) {
	if f.survey != nil && v.Index == f.surveyed {
		return
	}
	f.surveyed = v.Index
	f.survey = volumes.NewSurvey(v)
	f.found = takeInventory(f.survey)
	// A volume that has yet to be located or used has nothing to read. It joins when its first task has started.
	f.found.names = slices.DeleteFunc(f.found.names, func(name string) bool { return !f.survey.Volume(name).Created })
	f.versions = versionsOf(v)
	f.digest = stateDigest{}
	f.apps = nil
	for _, app := range f.survey.Applications(f.found.names) {
		f.apps = append(f.apps, application{volumes: app.Volumes, stacks: stacksUsing(f.survey, app)})
	}

	maps.DeleteFunc(f.chains, func(name string, c *chain) bool {
		return !slices.Contains(f.found.names, name) && !c.reading.isRunning() && !c.basing.isRunning()
	})
	for _, name := range f.found.names {
		f.chains[name] = cmp.Or(f.chains[name], &chain{currentAt: now})
	}
	if o := t.Outcome; o != nil && o.Damage != "" && o.RunID != f.repairedRun {
		f.repairedRun = o.RunID
		for _, c := range f.chains {
			c.needsBase = true
		}
	}
}

// isOutdated reports whether an application has got other code since its data was read.
func (f *follower) isOutdated(app application) bool {
	return slices.ContainsFunc(app.volumes, func(name string) bool {
		c := f.chains[name]
		return !c.hasData() || !f.versions.hasCodeOf(c.versions, app.stacks)
	})
}

// hasCodeOf reports whether the services of some stacks are the same as at an earlier time, which must be known.
func (now stackVersions) hasCodeOf(before stackVersions, stacks []string) bool {
	return before != nil && !slices.ContainsFunc(stacks, func(stack string) bool {
		return !maps.Equal(before[stack].revisions, now[stack].revisions)
	})
}

// startReads starts the jobs that are due.
func (f *follower) startReads(ctx context.Context, now time.Time) {
	if !now.Before(f.tickAt) {
		f.tickAt = now.Add(api.MomentEvery)
		f.unobservedSince = cmp.Or(f.unobservedSince, now)
		f.startPathCheck(ctx)
	}
	for _, app := range f.apps {
		if f.isReadDue(app, now) {
			f.startRead(ctx, app, now)
		}
		for _, name := range app.volumes {
			if c := f.chains[name]; (c.head == "" || c.needsBase) && c.nextBase == "" && c.basing.isDue(now) {
				f.startBase(ctx, name, now)
			}
		}
	}
}

func (f *follower) isReadDue(app application, now time.Time) bool {
	isDue := false
	for _, name := range app.volumes {
		c := f.chains[name]
		if c.reading.isRunning() || c.reading.failures > 0 && !c.reading.isDue(now) {
			return false
		}
		hasNewCode := c.head != "" && !f.versions.hasCodeOf(c.versions, app.stacks)
		isDue = isDue || hasNewCode || c.head == "" && c.nextBase != "" || c.head != "" && c.reading.isDue(now)
	}
	return isDue
}

// startPathCheck looks for host paths that have got their first files.
func (f *follower) startPathCheck(ctx context.Context) {
	if f.isCheckingPaths {
		return
	}
	f.isCheckingPaths = true
	f.inBackground(ctx, func() func() {
		_ = f.noticeFilledPaths(ctx, false) // The next tick tries again.
		return func() { f.isCheckingPaths = false }
	})
}

func (f *follower) jobTemplate(kind api.JobKind) api.VolumeJob {
	plan := f.archive.Plan()
	plan.Limit = f.plan.Limit
	plan.Every = f.plan.Every
	return api.VolumeJob{Kind: kind, Backup: plan, TakeOver: true} // The archive belongs to this cluster, and so do its repositories.
}

// noRetries is a timeout with which volumes.Snapshot makes one attempt. The next attempt may continue other snapshots.
const noRetries = time.Nanosecond

// maxBases limits the bases that are stored at the same time, because each of them takes all processors of its node.
const maxBases = 2

// startBase has a node store the files of a volume. Meanwhile, the present chain continues.
func (f *follower) startBase(ctx context.Context, name string, now time.Time) {
	home := f.survey.Volume(name).Home
	busy := 0
	for other, c := range f.chains {
		if u := f.survey.Volume(other); c.basing.isRunning() && u != nil && u.Home == home {
			busy++
		}
	}
	if busy >= maxBases {
		return
	}
	c := f.chains[name]
	c.basing.since = now
	request := volumes.SnapshotRequest{Volumes: []string{name}, Job: f.jobTemplate(api.JobSaveBase), RetryTimeout: noRetries}
	f.inBackground(ctx, func() func() {
		saved := volumes.Snapshot(ctx, f.Store, f.Volumes, request)[0]
		return func() {
			c.basing.end(saved.Err, f.Now(), 5*time.Minute)
			if saved.Err == nil {
				c.nextBase = saved.Snapshot.ID
				c.needsBase = false
			}
		}
	})
}

// startRead has the nodes store the changes of those volumes of an application that have a base.
func (f *follower) startRead(ctx context.Context, app application, now time.Time) {
	request := volumes.SnapshotRequest{Job: f.jobTemplate(api.JobSaveChanges), RetryTimeout: noRetries}
	heads := map[string]string{}
	members, read := map[string]*chain{}, map[string]*chain{}
	for _, name := range app.volumes {
		c := f.chains[name]
		members[name] = c
		if c.nextBase != "" {
			c.head, c.headBase, c.nextBase = c.nextBase, c.nextBase, ""
		}
		if c.head != "" {
			c.reading.since = now
			heads[name] = c.head
			read[name] = c
			request.Volumes = append(request.Volumes, name)
		}
	}
	request.ForNode = func(_ string, job *api.VolumeJob) {
		job.Volumes[0].From = heads[job.Volumes[0].Name]
		for i, with := range job.With {
			job.With[i].Volume.From = heads[with.Volume.Name]
		}
	}
	survey, versions, tickAt := f.survey, f.versions, f.tickAt
	f.inBackground(ctx, func() func() {
		results := volumes.Snapshot(ctx, f.Store, f.Volumes, request)
		isSameCode := versionsOf(f.View()).hasCodeOf(versions, app.stacks)
		return func() {
			f.endRead(read, results, survey, tickAt)
			if isSameCode && mayUse(members, results, now) {
				useResults(read, results, survey, versions)
			}
		}
	})
}

// endRead advances the chains, and schedules their next read. survey is from before this read, and tickAt is the tick
// after its beginning.
func (f *follower) endRead(read map[string]*chain, results []volumes.Saved, survey *volumes.Survey, tickAt time.Time) {
	now := f.Now().UTC()
	f.unobservedSince = cmp.Or(f.unobservedSince, now)
	var failed error
	var interval time.Duration
	for _, r := range results {
		c := read[r.Name]
		failed = cmp.Or(failed, r.Err, r.Separate)
		if api.ReasonOf(r.Err).Code == api.ReasonChangesLost {
			c.head, c.headBase = "", ""
		}
		if r.Err != nil {
			continue
		}
		if c.wasRestored(f.View(), r.Name) {
			r.Snapshot.Added = 0 // A restore says nothing about the changes of a usual day.
		}
		f.countChanges(c, r.Snapshot)
		c.head = r.Snapshot.ID
		c.repairedAt = survey.Volume(r.Name).RepairedAt
		c.changes = r.Repository.Changes
		c.needsBase = c.needsBase || c.changes.NeedsBase && c.nextBase == "" && !c.basing.isRunning()
		interval = max(interval, c.changes.Interval)
	}
	if failed != nil && !errors.Is(failed, context.Canceled) {
		f.Log.Debug("cannot store the changes of a continuous backup", zap.String("volume", results[0].Name), zap.Error(failed))
	}
	for _, c := range read {
		began := c.reading.since
		c.reading.end(failed, now, api.MomentEvery)
		if failed == nil {
			c.reading.nextAt = latest(tickAt, began.Add(interval))
		}
	}
}

// mayUse reports whether the next moment may have the volumes that a read has stored. Without the others, they may not fit
// together. That is accepted only once the others are in a gap, so that one broken volume does not stop the backup of the rest.
// members has all volumes of the application, also those that wait for a new base and were not read.
func mayUse(members map[string]*chain, results []volumes.Saved, began time.Time) bool {
	for name, c := range members {
		isRead := slices.ContainsFunc(results, func(r volumes.Saved) bool { return r.Name == name && cmp.Or(r.Err, r.Separate) == nil })
		if !isRead && c.hasData() && began.Sub(c.currentAt) <= c.accuracy() {
			return false
		}
	}
	return true
}

func useResults(read map[string]*chain, results []volumes.Saved, survey *volumes.Survey, versions stackVersions) {
	for _, r := range results {
		if r.Err != nil {
			continue
		}
		c, u := read[r.Name], survey.Volume(r.Name)
		c.data = dataOf(u, r)
		c.data.Group = slices.Min(volumes.BackupGroupOf(u).Names())
		c.base = c.headBase
		c.skipped = r.Warnings
		c.versions = versions
		if r.Separate == nil {
			c.currentAt = c.data.At
		}
	}
}
