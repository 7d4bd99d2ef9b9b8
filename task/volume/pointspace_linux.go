package volume

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/docker/go-units"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/task/reclaim"
	"github.com/shoal-cluster/shoal/task/volume/backup"
)

// Restore points give way before a disk fills. Each node decides that itself, so that it works without a leader, too.

// restoreGrace is how long points stay after a restore has read one. The space that a rollback takes for one volume
// must not cost it the point of the next volume.
const restoreGrace = 30 * time.Second

// diskSpace is the size of a file system and its free space, in bytes.
type diskSpace struct{ size, free uint64 }

func spaceAt(dir string) diskSpace {
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) != nil {
		return diskSpace{}
	}
	usable := disk.Blocks - disk.Bfree + disk.Bavail
	return diskSpace{size: usable * uint64(disk.Bsize), free: disk.Bavail * uint64(disk.Bsize)}
}

func (s diskSpace) reserve() uint64 { return reclaim.Reserve(s.size) }

func (s diskSpace) fits(bytes uint64) bool { return s.free >= bytes+s.reserve() }

func (s diskSpace) tooSmallFor(bytes uint64) error {
	size := func(n uint64) string { return units.HumanSizeWithPrecision(float64(n), 3) }
	err := fmt.Errorf("not enough disk space: the data has %s, %s are free, and %s must stay free", size(bytes), size(s.free), size(s.reserve()))
	return api.WithReason(err, api.Reason{Code: api.ReasonNoRoomForPoint})
}

// noteRestore keeps the points from giving way, until a while after the returned function is called.
func (p *points) noteRestore() (ended func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.restores++
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.restores--
		p.lastRestore = time.Now()
	}
}

func (p *points) isRestoring() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.restores > 0 || time.Since(p.lastRestore) < restoreGrace
}

// RunPoints stores restore points in the background until ctx is canceled.
func (a *Agent) RunPoints(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { a.watchPointsVolume(ctx) })
	for {
		select {
		case <-ctx.Done():
			return nil
		case work := <-a.points.background:
			running.Go(func() { work(ctx) })
		}
	}
}

func (a *Agent) watchPointsVolume(ctx context.Context) {
	for {
		var retry <-chan time.Time
		if dir, err := a.tidyPoints(ctx); err != nil {
			a.Log.Debug("cannot look at the restore points", zap.Error(err))
			retry = poll.Next(trashRetry)
		} else {
			a.points.dir.Store(&dir)
			a.Reclaimer.Wake()
		}
		select {
		case <-ctx.Done():
			return
		case <-a.points.changed:
		case <-retry:
		}
	}
}

// tidyPoints removes api.PointsVolume once it is empty. It returns the volume's directory if the volume remains.
func (a *Agent) tidyPoints(ctx context.Context) (dir string, _ error) {
	v, exists, err := a.find(ctx, api.PointsVolume)
	if err != nil || !exists {
		return "", err
	}
	if !a.points.inUse.TryLock() {
		return v.Dir, nil
	}
	defer a.points.inUse.Unlock()
	if v.hasData() {
		return v.Dir, nil
	}
	return "", a.Engine.RemoveVolume(ctx, api.PointsVolume)
}

// giveWay stops the points that are being stored, or else removes the oldest point. It reports whether points remain.
func (a *Agent) giveWay(ctx context.Context, dir string) (isLeft bool, _ error) {
	for _, save := range a.points.savesOf("", nil) {
		if !save.isDone() {
			save.cancel(api.WithReason(errors.New("the disk has become too full"), api.Reason{Code: api.ReasonNoRoomForPoint}))
			return true, save.wait(ctx)
		}
	}
	volumes, err := repositoriesIn(dir)
	if err != nil {
		return false, err
	}
	var oldest backup.Snapshot
	for _, name := range volumes {
		// A repository that cannot be read goes with the last point.
		_ = a.withPoints(ctx, name, func(_ *backup.Repository, all []backup.Snapshot) error {
			if len(all) > 0 && (oldest.ID == "" || all[0].Time.Before(oldest.Time)) {
				oldest = all[0]
			}
			return nil
		})
	}
	if oldest.ID == "" {
		return false, a.removeRepositories(ctx, dir, volumes)
	}
	point := oldest.Labels[pointLabel]
	a.Log.Warn("removing a restore point, because the disk is almost full", zap.String("point", point), zap.Time("made", oldest.Time))
	for _, name := range volumes {
		if err := a.removeFromRepository(ctx, dir, name, point); err == nil {
			continue
		}
		// Removing a part of a repository takes a little space, which the disk may not have.
		if err := a.removeRepositories(ctx, dir, []string{name}); err != nil {
			return false, err
		}
	}
	return true, nil
}

func (a *Agent) removeRepositories(ctx context.Context, dir string, volumes []string) error {
	unlock, err := a.points.repositories.takeAll(ctx, volumes)
	if err != nil {
		return err
	}
	defer unlock()
	for _, name := range volumes {
		err = errors.Join(err, ctx.Err())
		if err == nil {
			err = os.RemoveAll(filepath.Join(dir, name))
		}
	}
	return err
}
