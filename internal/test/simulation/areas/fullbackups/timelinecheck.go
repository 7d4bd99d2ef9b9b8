package fullbackups

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/lib/moments"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/archive"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
	"github.com/shoal-cluster/shoal/service/backups"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

// A restore by the cluster takes too long to try more than a few times. So this file reads the target, and checks each second
// of each timeline.

// catchUpTime is how long a continuous backup may need to close its gaps, or to remove what has expired.
const catchUpTime = 3 * time.Minute

// check requires that the backup goes on at the end of a story, and that its timelines are right.
func (c *continuous) check(r *play.Run) {
	if c.s3 == nil {
		return
	}
	ended := time.Now()
	var status *api.ContinuousStatus
	hasCaughtUp := world.Until(catchUpTime, func() bool {
		status = statusOf(r.State())
		return status == nil || status.CheckedAt.After(ended) && len(status.Timeline.OpenGaps()) == 0 && status.Problem == ""
	})
	if !hasCaughtUp {
		r.Violationf(momentsChecker, "the continuous backup has not caught up: %+v", status)
	}
	if status != nil && status.Timeline.Span <= api.MinMomentSpan {
		c.checkPruning(r)
	}
	c.checkTimelines(r, func(_ string, at time.Time) bool { return status != nil && time.Since(at) < time.Second })
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.expected) > 0 {
		r.Violationf(momentsChecker, "no database has opened the restored volumes %q", slices.Sorted(maps.Keys(c.expected)))
	}
}

// checkNow checks the timelines. The stack "name" must have no gap since the mark "since".
func (c *continuous) checkNow(r *play.Run, args story.Args) {
	c.mu.Lock()
	since := c.marks[args.Get("since")]
	c.mu.Unlock()
	if c.s3 != nil {
		c.checkTimelines(r, func(stack string, at time.Time) bool { return stack == args.Get("name") && at.After(since) })
	}
}

// checkTimelines requires that each time is in a gap that its timeline shows, or has the right moment. isNeeded says which
// times must not be in a gap.
func (c *continuous) checkTimelines(r *play.Run, isNeeded func(stack string, at time.Time) bool) {
	ctx, own, now := context.Background(), backuprules.HistoryOf(r.State().Cluster()), time.Now()
	t := openReader(ctx, r)
	defer t.close()
	c.mu.Lock()
	stacks := slices.Sorted(maps.Keys(c.journals))
	c.mu.Unlock()
	if len(t.index.Newest) == 0 || len(t.index.Unreadable) > 0 {
		r.Violationf(momentsChecker, "the target has %d timelines, and the unreadable moments %q", len(t.index.Newest), t.index.Unreadable)
	}
	for _, newest := range t.index.Newest {
		r.Tracef("history %s has %d moments: %+v", newest.History.Name(), len(t.index.IDs(newest.History.Name())), newest.Timeline)
		for _, g := range newest.Timeline.Gaps {
			if slices.ContainsFunc(stacks, func(stack string) bool { return g.AffectsStack(stack) && isNeeded(stack, g.From) }) {
				r.Violationf(momentsChecker, "the timeline has a gap without a reason: %+v", g)
			}
		}
		until := newest.At
		if newest.History.Equal(own) && statusOf(r.State()) != nil {
			until = now
		}
		for at := until; !at.Before(newest.Timeline.Since) && !r.Failed(); at = at.Add(-time.Second) {
			for _, stack := range stacks {
				affects := func(g api.TimelineGap) bool { return g.AffectsStack(stack) }
				isShown := slices.ContainsFunc(newest.Timeline.Gaps, func(g api.TimelineGap) bool { return g.Contains(at) && affects(g) })
				m, isFound, err := t.index.Find(ctx, moments.Query{History: own, At: at, Affects: affects})
				if errors.As(err, new(*moments.GapError)) && isShown && !isNeeded(stack, at) {
					continue
				}
				if err == nil && !isFound {
					err = errors.New("no moment was found")
				}
				if err == nil {
					err = c.checkMoment(ctx, t, m, stack, at)
				}
				if err != nil {
					r.Violationf(momentsChecker, "stack %s at %s (%s ago), moment %s: %v", stack, at.Format(time.TimeOnly), now.Sub(at), m.ID(), err)
				}
			}
		}
	}
}

// checkMoment returns an error unless a moment has a stack as it was at a time.
func (c *continuous) checkMoment(ctx context.Context, t *reader, m moments.Moment, stack string, at time.Time) error {
	state, err := t.state(ctx, m.State)
	if err != nil {
		return err
	}
	data, dataErr := t.records(ctx, m, stack+"_data")
	log, logErr := t.records(ctx, m, stack+"_log")
	if err := errors.Join(dataErr, logErr); err != nil {
		return err
	}
	if !slices.Equal(data, log) {
		return fmt.Errorf("its volumes are from different times: one has %d records, and the other %d", len(data), len(log))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	j, release := c.journal(stack), releaseOf(state, stack)
	if _, hasData := m.Volumes[stack+"_data"]; release == "" || !hasData {
		return j.checkAbsent(at)
	}
	t.r.Reach("check: a moment has the stack as it was")
	return j.check(at, release, data)
}

// checkPruning requires that everything is removed that the cluster's timeline no longer needs.
func (c *continuous) checkPruning(r *play.Run) {
	ctx, history := context.Background(), backuprules.HistoryOf(r.State().Cluster()).Name()
	t := openReader(ctx, r)
	defer t.close()
	newest := t.index.NewestOf(history)
	changes, err := t.repository(ctx, backup.ChangesName)
	world.Must(err)
	var needed []string
	for _, need := range newest.Needs() {
		base, segments, err := changes.ChainOf(ctx, need.Repository, need.Snapshot)
		if err != nil {
			r.Violationf(momentsChecker, "the timeline needs %+v: %v", need, err)
		}
		needed = append(append(needed, base), segments...)
	}
	list := func() (names []string) {
		for _, o := range c.s3.Objects("") {
			names = append(names, path.Base(o.Key))
		}
		return names
	}
	// The objects of the last seconds may belong to the next moment.
	unneeded := t.index.Expired(history)
	for _, o := range c.s3.Objects("") {
		id, _, _ := strings.Cut(path.Base(o.Key), ".")
		if strings.Contains(id, "-"+history+"-") && !slices.Contains(needed, id) && o.Modified.Before(newest.Timeline.Since) {
			unneeded = append(unneeded, path.Base(o.Key))
		}
	}
	r.Tracef("the target has %d objects that have expired", len(unneeded))
	isPruned := world.Until(catchUpTime, func() bool {
		stored := list()
		unneeded = slices.DeleteFunc(unneeded, func(name string) bool { return !slices.Contains(stored, name) })
		return len(unneeded) == 0
	})
	if !isPruned {
		r.Violationf(momentsChecker, "the target still has %q, which no moment needs", unneeded)
	}
}

// reader reads the target as a restore does. It reads each object only once.
type reader struct {
	backups.Archive
	r       *play.Run
	objects *target.Target
	index   *moments.Index

	moments   map[string]moments.Moment
	states    map[string]*store.View
	snapshots map[moments.Need][]string
}

func openReader(ctx context.Context, r *play.Run) *reader {
	t := &reader{r: r, moments: map[string]moments.Moment{}, states: map[string]*store.View{}, snapshots: map[moments.Need][]string{}}
	var err error
	t.Archive, err = archive.Open(ctx, backups.OpenOptions{FullBackupAccess: api.FullBackupAccess{Target: s3Target(), Passphrase: secret.New(passphrase)}})
	world.Must(err)
	t.objects, err = target.Open(ctx, target.ConfigOf(s3Target()))
	world.Must(err)
	t.objects.Enter(backup.ClusterFolder)
	t.index, err = moments.Open(ctx, t)
	world.Must(err)
	return t
}

func (t *reader) close() { world.Must(errors.Join(t.Close(), t.objects.Close())) }

// cached returns the value for a key, and reads it if the cache does not have it.
func cached[K comparable, V any](cache map[K]V, key K, read func() (V, error)) (V, error) {
	if value, isCached := cache[key]; isCached {
		return value, nil
	}
	value, err := read()
	if err == nil {
		cache[key] = value
	}
	return value, err
}

// ReadMoment implements moments.Source.
func (t *reader) ReadMoment(ctx context.Context, id string) (moments.Moment, error) {
	return cached(t.moments, id, func() (moments.Moment, error) { return t.Archive.ReadMoment(ctx, id) })
}

func (t *reader) state(ctx context.Context, id string) (*store.View, error) {
	return cached(t.states, id, func() (*store.View, error) {
		var saved bytes.Buffer
		if err := t.ReadState(ctx, id, &saved); err != nil {
			return nil, err
		}
		state := store.New()
		err := state.Restore(bufio.NewReaderSize(&saved, store.SnapshotBuffer))
		return state.View(), err
	})
}

func (t *reader) repository(ctx context.Context, name string) (*backup.Repository, error) {
	return backup.Open(ctx, t.objects, backup.Options{Volume: name, Passphrase: t.Plan().Passphrase, RandomKey: true})
}

// records returns the records that a moment has in a volume.
func (t *reader) records(ctx context.Context, m moments.Moment, name string) ([]string, error) {
	v, isSaved := m.Volumes[name]
	if !isSaved {
		return nil, nil
	}
	// The name of an object decides with which history it is removed.
	if !strings.Contains(v.Snapshot, "-"+m.History.Name()+"-") {
		return nil, fmt.Errorf("its snapshot %s belongs to another history", v.Snapshot)
	}
	return cached(t.snapshots, moments.Need{Repository: name, Snapshot: v.Snapshot}, func() ([]string, error) {
		repository, err := t.repository(ctx, name)
		if err != nil {
			return nil, err
		}
		dir, err := os.MkdirTemp(t.r.Dir("moments"), "")
		world.Must(err)
		defer os.RemoveAll(dir)
		if _, _, err := repository.Restore(ctx, v.Snapshot, dir, backup.ReadOptions{}); err != nil {
			return nil, err
		}
		return engine.ReadRecords(dir)
	})
}
