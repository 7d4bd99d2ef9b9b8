package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// A restore point is a set of backups in repositories on the node itself. The label pointLabel of a backup names its point.
const pointLabel = "restore-point"

// pointOwner is the owner of these repositories. It is no cluster's ID, because only this node ever writes to them.
const pointOwner = "node"

// points is the part of an Agent that deals with restore points.
type points struct {
	// background takes the work that outlasts its job to RunPoints.
	background chan func(context.Context)
	changed    notify.Chan
	// repositories has a lock for the repository of each volume.
	repositories locks
	// inUse is read-locked while api.PointsVolume must not be removed.
	inUse sync.RWMutex
	// dir is the directory of api.PointsVolume, or "" if the node has no points.
	dir         atomic.Pointer[string]
	firstPasses firstPasses

	mu sync.Mutex
	// saves has the points that are being stored, and those that have failed, until they are removed.
	saves map[*pointSave]bool
	// restores counts the restores that are running. lastRestore is when one has ended.
	restores    int
	lastRestore time.Time
}

// pointSave is the work for one group of volumes in a restore point.
type pointSave struct {
	point   string
	volumes []string
	cancel  context.CancelCauseFunc
	// captured gets a result once the volumes may change. result and err are set when done is closed.
	captured chan api.JobResult
	done     chan struct{}
	result   api.JobResult
	err      error
	// endDelay closes delayEnded, which ends api.VolumeJob.PointDelay early.
	delayEnded chan struct{}
	endDelay   func()
	// replaced gets the new place of each volume's data when a restore replaces that data.
	replaced map[string]chan local
}

func newPointSave(job api.VolumeJob) *pointSave {
	save := &pointSave{
		point:      job.Point,
		volumes:    namesOf(job),
		captured:   make(chan api.JobResult, 1),
		done:       make(chan struct{}),
		delayEnded: make(chan struct{}),
		replaced:   map[string]chan local{},
	}
	save.endDelay = sync.OnceFunc(func() { close(save.delayEnded) })
	for _, name := range save.volumes {
		save.replaced[name] = make(chan local, 1)
	}
	return save
}

func (s *pointSave) delay(ctx context.Context, longest time.Duration) {
	select {
	case <-ctx.Done():
	case <-s.delayEnded:
	case <-time.After(longest):
	}
}

func isPointJob(job api.VolumeJob) bool {
	kinds := []api.JobKind{api.JobListPoints, api.JobRemovePoint, api.JobPreparePoint, api.JobSendPoint}
	return slices.Contains(kinds, job.Kind) || job.Backup != nil && job.Backup.IsForPoints()
}

// runPointJob runs a job on the node's own repositories.
func (a *Agent) runPointJob(ctx context.Context, job api.VolumeJob, progress *atomic.Uint64) (r api.JobResult, err error) {
	job.Backup, job.ClusterID = api.PointsPlan(), pointOwner
	a.points.inUse.RLock()
	defer a.points.changed.Notify()
	defer a.points.inUse.RUnlock()
	// A deployment lists the points when it ends, and any other job may have to wait for the repository.
	for _, save := range a.points.savesOf("", namesOf(job)) {
		if save.point != job.Point {
			save.endDelay()
		}
	}
	switch job.Kind {
	case api.JobPreparePoint:
		return r, a.startFirstPasses(ctx, job)
	case api.JobListPoints:
		return a.listPoints(ctx, job.Point, namesOf(job))
	case api.JobRemovePoint:
		return r, a.removePoint(ctx, job.Point, namesOf(job))
	case api.JobSendPoint:
		return a.sendPoint(ctx, job)
	case api.JobRestore:
		if err := a.checkPointPaths(ctx, job); err != nil {
			return r, err
		}
		defer a.points.noteRestore()()
		return a.runJob(ctx, job, progress)
	case api.JobBackup:
		if job.Point != "" {
			return a.savePoint(ctx, job, progress)
		}
	}
	return r, fmt.Errorf("the target %s is only for restore points: use a directory, an SSH host or S3", api.PointsVolume)
}

// namesOf returns the sorted names of all volumes of a job.
func namesOf(job api.VolumeJob) (names []string) {
	for _, v := range job.Volumes {
		names = append(names, v.Name)
	}
	for _, with := range job.With {
		names = append(names, with.Volume.Name)
	}
	slices.Sort(names)
	return names
}

// savePoint returns as soon as the volumes may change. Compressing their changes takes much longer than reading them, and
// continues afterwards, also if the leader changes.
func (a *Agent) savePoint(ctx context.Context, job api.VolumeJob, progress *atomic.Uint64) (api.JobResult, error) {
	if err := a.checkPointPaths(ctx, job); err != nil {
		return api.JobResult{}, err
	}
	save := newPointSave(job)
	// An earlier attempt has read the volumes at another moment.
	if err := a.removePoint(ctx, job.Point, save.volumes); err != nil {
		return api.JobResult{}, err
	}
	storing, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	save.cancel = cancel
	work := func(agent context.Context) {
		defer context.AfterFunc(agent, func() { cancel(errdefs.ErrUnavailable.WithMessage("the daemon is stopping")) })()
		defer cancel(nil)
		a.points.inUse.RLock()
		defer a.points.changed.Notify()
		defer a.points.inUse.RUnlock()
		save.result, save.err = a.storePoint(storing, job, save, progress)
		if save.err != nil && storing.Err() != nil {
			save.err = context.Cause(storing)
		}
		if save.err != nil {
			a.sweepPoints(agent, save)
		}
		a.points.track(save, save.err != nil)
		close(save.done)
	}
	a.points.track(save, true)
	select {
	case a.points.background <- work:
	case <-ctx.Done():
		cancel(nil)
		a.points.track(save, false)
		close(save.done)
		return api.JobResult{}, ctx.Err()
	}
	select {
	case r := <-save.captured:
		return r, nil
	case <-ctx.Done():
		cancel(ctx.Err())
	case <-save.done:
	}
	<-save.done
	return save.result, save.err
}

func (a *Agent) storePoint(ctx context.Context, job api.VolumeJob, save *pointSave, progress *atomic.Uint64) (r api.JobResult, err error) {
	v, err := a.create(ctx, api.PointsVolume, nil)
	if err != nil {
		return r, err
	}
	a.points.changed.Notify()
	a.Reclaimer.MakeRoom(ctx, v.Dir, func() bool { return a.spaceAt(v.Dir).fits(job.PointBytes) })
	capture := &groupCapture{agent: a, progress: progress, point: job.Point, pauseLimit: job.PointPause}
	if members := a.toReadAfterReplacement(ctx, job); members != nil && a.spaceAt(v.Dir).fits(job.PointBytes) {
		return preliminaryResult(members), a.storeReplaced(ctx, save, members, capture)
	}
	capture.firstPasses = map[string]*tree.FirstPass{}
	for _, name := range save.volumes {
		capture.firstPasses[name] = a.points.firstPasses.take(ctx, name)
		defer capture.firstPasses[name].Close()
	}
	unlock, err := a.points.repositories.takeAll(ctx, save.volumes)
	if err != nil {
		return r, err
	}
	defer unlock()
	space := a.spaceAt(v.Dir)
	if !space.fits(job.PointBytes) {
		return r, space.tooSmallFor(job.PointBytes)
	}
	// The spool then needs as much space as the repository, but only for a short time.
	capture.storeLater = job.PointBytes > 0 && space.fits(2*job.PointBytes)
	capture.onCaptured = func(early api.JobResult) { save.captured <- early }
	capture.beforeStoring = func() { save.delay(ctx, job.PointDelay) }
	r, err = a.backUp(ctx, job, capture)
	for _, m := range r.With {
		if m.Error != "" && err == nil {
			err = fmt.Errorf("volume %s: %s", m.Name, m.Error)
		}
	}
	return r, err
}

// sweepPoints removes the data that a failed save has left in the repositories.
func (a *Agent) sweepPoints(ctx context.Context, save *pointSave) {
	unlock, err := a.points.repositories.takeAll(ctx, save.volumes)
	if err != nil {
		return
	}
	defer unlock()
	for _, name := range save.volumes {
		// After an error, the removal of the next point frees the space.
		_ = a.withPoints(ctx, name, func(repository *backup.Repository, _ []backup.Snapshot) error {
			_, err := repository.RemoveUnused(ctx)
			return err
		})
	}
}

func (p *points) track(save *pointSave, isListed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if isListed {
		p.saves[save] = true
	} else {
		delete(p.saves, save)
	}
}

// savesOf returns the work on some volumes for one point, or for all points if the ID is "".
func (p *points) savesOf(point string, volumes []string) (found []*pointSave) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for save := range p.saves {
		isWanted := func(name string) bool { return volumes == nil || slices.Contains(volumes, name) }
		if (point == "" || save.point == point) && slices.ContainsFunc(save.volumes, isWanted) {
			found = append(found, save)
		}
	}
	return found
}

func (s *pointSave) wait(ctx context.Context) error {
	select {
	case <-s.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *pointSave) isDone() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// listPoints returns the points of volumes. If awaited is a point's ID, it first waits until that point is stored, and
// returns the error if that has failed.
func (a *Agent) listPoints(ctx context.Context, awaited string, volumes []string) (r api.JobResult, _ error) {
	for _, save := range a.points.savesOf("", volumes) {
		if save.point == awaited {
			if err := save.wait(ctx); err != nil {
				return r, err
			}
			if save.err != nil {
				return r, errors.New(save.err.Error()) // Another attempt to list the point would not help.
			}
		}
		if save.isDone() {
			continue
		}
		for _, name := range save.volumes {
			r.Points = append(r.Points, api.NodePoint{ID: save.point, Volume: name})
		}
	}
	for _, name := range volumes {
		err := a.withPoints(ctx, name, func(_ *backup.Repository, all []backup.Snapshot) error {
			for _, s := range all {
				r.Points = append(r.Points, api.NodePoint{ID: s.Labels[pointLabel], Volume: name, Snapshot: s.ID})
			}
			return nil
		})
		if err != nil {
			return r, err
		}
	}
	return r, nil
}

// withPoints calls use with the repository of a volume and its backups, if the node has such a repository.
func (a *Agent) withPoints(ctx context.Context, volume string, use func(*backup.Repository, []backup.Snapshot) error) error {
	job := api.VolumeJob{Kind: api.JobRemoveBackup, Backup: api.PointsPlan(), ClusterID: pointOwner}
	repository, store, err := a.open(ctx, job, volume)
	if errors.Is(err, backup.ErrNoRepository) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }()
	all, err := repository.Snapshots(ctx)
	if err != nil {
		return err
	}
	return use(repository, all)
}

// openPoints opens the directory with the repositories of restore points.
func (a *Agent) openPoints(ctx context.Context) (*target.Target, error) {
	v, exists, err := a.find(ctx, api.PointsVolume)
	if err != nil {
		return nil, err
	}
	if !exists {
		return nil, fmt.Errorf("%w: the node has no restore points", backup.ErrNoRepository)
	}
	return target.Open(ctx, target.ConfigOf(api.BackupTarget{URL: v.Dir}))
}

// removePoint removes a point of some volumes, even if it is still being stored.
func (a *Agent) removePoint(ctx context.Context, point string, volumes []string) error {
	for _, save := range a.points.savesOf(point, volumes) {
		save.cancel(errors.New("the restore point was removed"))
		if err := save.wait(ctx); err != nil {
			return err
		}
		a.points.track(save, false)
	}
	v, exists, err := a.find(ctx, api.PointsVolume)
	if err != nil || !exists {
		return err
	}
	for _, name := range volumes {
		if err := a.removeFromRepository(ctx, v.Dir, name, point); err != nil {
			return fmt.Errorf("remove a restore point of volume %s: %w", name, err)
		}
	}
	return nil
}

func (a *Agent) removeFromRepository(ctx context.Context, dir, volume, point string) error {
	if !filepath.IsLocal(volume) || filepath.Base(volume) != volume {
		return fmt.Errorf("invalid volume name %q", volume)
	}
	unlock, err := a.points.repositories.takeAll(ctx, []string{volume})
	if err != nil {
		return err
	}
	defer unlock()
	isNeeded := false
	err = a.withPoints(ctx, volume, func(repository *backup.Repository, all []backup.Snapshot) error {
		var ids []string
		for _, s := range all {
			if s.Damaged || s.Labels[pointLabel] == point {
				ids = append(ids, s.ID)
			}
		}
		isNeeded = len(ids) < len(all)
		if !isNeeded || len(ids) == 0 {
			return nil
		}
		_, err := repository.Remove(ctx, ids, true)
		if errors.Is(err, backup.ErrBusy) || errors.Is(err, backup.ErrDamaged) {
			return nil // The backups are gone, and the next removal frees their space.
		}
		return err
	})
	// A repository that cannot be opened has no usable points, and would make all later points fail.
	isBroken := errors.Is(err, backup.ErrDamaged) || errors.Is(err, backup.ErrNotEmpty)
	if isNeeded || err != nil && !isBroken {
		return err
	}
	return os.RemoveAll(filepath.Join(dir, volume))
}

// repositoriesIn returns the names of the volumes that have a repository in a directory.
func repositoriesIn(dir string) (names []string, _ error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}
