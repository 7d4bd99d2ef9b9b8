package backups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// Feature returns the endpoints for full backups and restores, and the job that runs them and schedules all backups.
// self is the ID of this node.
func Feature(open Opener, self string, registries func() serviceapi.Registries) feature.Feature {
	save := func(ctx context.Context, c *control.Control, r api.FullBackupRequest) (api.Started, error) {
		return Save(ctx, c, open, r)
	}
	restore := func(ctx context.Context, c *control.Control, r api.RestoreRequest) (api.RestoreStatus, error) {
		return StartRestore(ctx, c, open, r)
	}
	plan := func(ctx context.Context, c *control.Control, r api.RestoreRequest) (api.RestorePlan, error) {
		return PlanRestore(ctx, c, open, r)
	}
	verify := func(ctx context.Context, c *control.Control, r api.VerifyRequest) (api.Started, error) {
		return Verify(ctx, c, open, r)
	}
	run := func(ctx context.Context, c *control.Control) error { return leader{c, open, self, registries}.run(ctx) }
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Submit(endpoint.SaveFullBackup, save),
			feature.Handle(endpoint.FullBackupTargets, listTargets),
			feature.Set(endpoint.StopFullBackups, Stop),
			feature.Submit(endpoint.StartRestore, restore),
			feature.Submit(endpoint.PlanRestore, plan),
			feature.Submit(endpoint.VerifyBackup, verify),
			feature.Find(endpoint.RestoreStatus, RestoreStatus),
		},
		Jobs: []feature.Job{{Name: "full backups", Run: run}},
	}
}

// leader runs the backups and restores that the state asks for.
type leader struct {
	*control.Control
	open       Opener
	self       string
	registries func() serviceapi.Registries
}

// retryDelay is the delay before a backup or restore is continued after its result could not be stored.
const retryDelay = time.Second

func (l leader) run(ctx context.Context) error {
	var workers reconcile.Workers[string]
	defer l.Backups.Clear()
	defer workers.Wait()
	return l.Store.RunOnChange(ctx, func() time.Duration {
		wait := l.startDue(ctx)
		wanted := map[string]bool{}
		start := func(id string, do func(context.Context) error) {
			wanted[id] = true
			workers.Start(ctx, id, func(ctx context.Context) { l.work(ctx, id, do) })
		}
		v := l.View()
		for t := range v.FullBackupTargets.All() {
			if t.Run != nil {
				start(t.Run.ID, func(ctx context.Context) error { return l.backUp(ctx, t.ID, t.Run.ID) })
			}
			if isFollowed(v, t) {
				wanted[t.ID] = true
				workers.Start(ctx, t.ID, func(ctx context.Context) { l.follow(ctx, t.ID) })
			}
			if state := t.Verification; state != nil && state.Run != nil && !isRestoringCluster(v) {
				start(state.Results.RunID, func(ctx context.Context) error { return l.verify(ctx, t.ID, state.Results.RunID) })
			}
		}
		for r := range v.Restores.All() {
			if r.Status.Phase != api.RestoreEnded {
				start(r.ID, func(ctx context.Context) error { return l.restore(ctx, r.ID) })
			}
		}
		workers.Retain(func(id string) bool { return wanted[id] })
		return wait
	}, api.KindFullBackupTarget, api.KindRestore, api.KindVolume, api.KindNode)
}

// work repeats do until it has stored a result.
func (l leader) work(ctx context.Context, id string, do func(context.Context) error) {
	defer l.Backups.Delete(id)
	for err := do(ctx); err != nil && notify.Sleep(ctx, retryDelay); err = do(ctx) {
		l.Log.Warn("cannot store the state of a backup or restore; retrying", zap.Error(err))
	}
}

// activity is what the leader keeps in memory about a backup or a restore in progress.
type activity struct {
	mu       sync.Mutex
	progress api.Progress
	// opened is the archive that the request has opened to check the passphrase. Opening it again would take as long
	// as a small backup.
	opened Archive
}

func activityOf(c *control.Control, id string) *activity {
	a, _ := c.Backups.LoadOrStore(id, &activity{})
	return a.(*activity)
}

// progressOf returns the progress of a backup or restore, or the zero value if it is not running.
func progressOf(c *control.Control, id string) api.Progress {
	found, ok := c.Backups.Load(id)
	if !ok {
		return api.Progress{}
	}
	a := found.(*activity)
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.progress
}

// step reports that a step has begun, and returns the function that reports its bytes. total may be 0.
func (a *activity) step(text string, total uint64) func(bytes uint64) {
	report := func(bytes uint64) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.progress = api.Progress{Step: text, Bytes: bytes, Total: total}
	}
	report(0)
	return report
}

// archive returns the archive that the request has left, or else opens it. The caller must close it.
func (a *activity) archive(ctx context.Context, open Opener, o OpenOptions) (Archive, error) {
	if opened := a.takeArchive(); opened != nil {
		return opened, nil
	}
	return open(ctx, o)
}

// takeArchive returns the archive that the request has left, or nil. The caller must close it.
func (a *activity) takeArchive() Archive {
	a.mu.Lock()
	defer a.mu.Unlock()
	opened := a.opened
	a.opened = nil
	return opened
}

// handOver calls store, which starts a backup or restore, and leaves an open archive to it. After an error, the archive is closed.
func handOver(c *control.Control, id string, archive Archive, store func() error) error {
	a := &activity{opened: archive}
	c.Backups.Store(id, a)
	err := store()
	if err == nil {
		return nil
	}
	// A write whose outcome is unknown may have started the work, which then has taken the archive.
	c.Backups.CompareAndDelete(id, a)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.opened != nil {
		err = errors.Join(err, a.opened.Close())
		a.opened = nil
	}
	return err
}

// maxLines and maxLine limit the lists of problems and notes, which are stored in the cluster's state.
const maxLines, maxLine = 50, 600

// bounded returns a list of texts without repetitions, shortened to the limits.
func bounded(lines []string) []string { return boundedTo(lines, maxLines) }

func boundedTo(lines []string, limit int) (out []string) {
	for _, line := range lines {
		if len(line) > maxLine {
			line = strings.ToValidUTF8(line[:maxLine], "") + "..."
		}
		if !slices.Contains(out, line) {
			out = append(out, line)
		}
	}
	if more := len(out) - limit; more > 0 {
		out = append(out[:limit], fmt.Sprintf("and %d more", more))
	}
	return out
}
