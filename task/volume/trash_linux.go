package volume

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task"
)

// Volume data that shoal no longer needs is moved into a separate trash volume, and deleted later. Each node
// empties its own trash, so that a full disk is freed even while the cluster has no leader.

const (
	// trashCheckEvery is how often a node with data in the trash checks whether an entry has expired.
	trashCheckEvery = 5 * time.Second
	// trashRetry is the delay before a retry after the engine failed to list its volumes or to remove a volume.
	trashRetry = 30 * time.Second
	// Above diskLow percent of disk usage, data stays in the trash only for shortTrashTime. It is not deleted
	// immediately, because a large disk can be that full for years, and users still need time to notice a
	// mistake. Above diskFull percent, data is deleted immediately.
	diskLow, diskFull = 85.0, 95.0
	shortTrashTime    = 24 * time.Hour
)

// toTrash moves a directory with data of a volume to the trash. The move function must rename the directory
// to the empty directory that it is given.
func (a *Agent) toTrash(ctx context.Context, v api.JobVolume, reason, dir string, move func(to string) error) error {
	a.trashing.RLock()
	defer a.trashing.RUnlock()
	_, err := a.fillTrash(ctx, v, reason, dir, move)
	return err
}

// fillTrash is like toTrash, but the caller must hold a.trashing. It returns the new trash volume.
func (a *Agent) fillTrash(ctx context.Context, v api.JobVolume, reason, dir string, move func(to string) error) (local, error) {
	now, id := time.Now().UTC(), api.NewID()
	entry := api.TrashEntry{
		Name:        api.TrashPrefix + v.Name + "." + now.Format("20060102-150405") + "-" + id[len(id)-4:],
		Volume:      v.Name,
		Reason:      reason,
		Labels:      v.Labels,
		Bytes:       diskUsage(dir, now.Add(measureTime)),
		DeletedAt:   now,
		ExpiresAt:   now.Add(settingsOf(v).Trash),
		Hostnames:   v.Hostnames,
		ScheduledTo: v.ScheduledTo,
	}
	defer a.trashChanged.Notify()
	to, err := a.create(ctx, entry.Name, map[string]string{ownerLabel: v.Name})
	if err != nil {
		return to, err
	}
	raw, err := json.Marshal(entry)
	if err == nil {
		err = atomicfile.Write(to.beside(trashFile), raw, 0o600)
	}
	if err == nil {
		err = move(to.Dir)
	}
	if err != nil {
		return to, fmt.Errorf("move data of volume %s to the trash: %w", v.Name, err)
	}
	a.Log.Info("data moved to the trash", zap.String("volume", v.Name), zap.String("name", entry.Name), zap.String("reason", reason))
	return to, nil
}

// trashed is a volume in the trash.
type trashed struct {
	api.TrashEntry
	dir string
	// empty is set if the data was never moved into the trash volume, or has been restored from it.
	empty bool
}

// trashAmong returns the trash volumes among the volumes of an engine, oldest first.
func trashAmong(all []task.Volume) (trash []trashed) {
	for _, found := range all {
		if !strings.HasPrefix(found.Name, api.TrashPrefix) || found.Labels[ownerLabel] == "" || found.Driver != "" {
			continue
		}
		v := local{found, found.Name}
		t := trashed{dir: v.Dir, empty: !v.hasData()}
		if raw, err := os.ReadFile(v.beside(trashFile)); err != nil || json.Unmarshal(raw, &t.TrashEntry) != nil {
			t.TrashEntry = api.TrashEntry{Name: v.name, Volume: v.Labels[ownerLabel], Reason: "unknown"}
		}
		trash = append(trash, t)
	}
	slices.SortFunc(trash, func(a, b trashed) int { return a.DeletedAt.Compare(b.DeletedAt) })
	return trash
}

// hasExpired reports whether a volume in the trash should be deleted on any disk. A trash volume without a metadata file
// has no expiry time.
func (t trashed) hasExpired(now time.Time) bool {
	return t.empty || !t.ExpiresAt.IsZero() && !now.Before(t.ExpiresAt)
}

// isDue reports whether the disk is too full to keep a volume in the trash.
func (t trashed) isDue(now time.Time, usedPercent float64) bool {
	if t.SetAside && now.Sub(t.DeletedAt) < groupGrace {
		return false
	}
	return usedPercent > diskFull || usedPercent > diskLow && now.Sub(t.DeletedAt) >= shortTrashTime
}

// root returns the directory that has the volume. It still exists after the volume has been removed.
func (t trashed) root() string { return filepath.Dir(filepath.Dir(t.dir)) }

// RunTrash deletes data in the trash when it expires, until ctx is canceled. It is idle while the trash is empty.
func (a *Agent) RunTrash(ctx context.Context) error {
	var comparing sync.WaitGroup
	defer comparing.Wait()
	comparing.Go(func() { a.runComparisons(ctx) })
	for {
		now := time.Now()
		trash, err := a.emptyTrash(ctx, func(t trashed) bool { return t.hasExpired(now) })
		if len(trash) > 0 {
			a.Reclaimer.Wake()
		}
		if err != nil {
			a.Log.Debug("cannot empty the trash", zap.Error(err))
			if !notify.Sleep(ctx, trashRetry) {
				return nil
			}
			continue
		}
		if !a.awaitTrash(ctx, trash) {
			return nil
		}
	}
}

// awaitTrash waits until the trash has changed or an entry has expired. It returns false when ctx is
// canceled.
func (a *Agent) awaitTrash(ctx context.Context, trash []trashed) bool {
	for {
		var check <-chan time.Time
		if len(trash) > 0 {
			check = time.After(trashCheckEvery)
		}
		select {
		case <-ctx.Done():
			return false
		case <-a.trashChanged:
			return true
		case now := <-check:
			if slices.ContainsFunc(trash, func(t trashed) bool { return t.hasExpired(now) }) {
				return true
			}
		}
	}
}

// emptyTrash deletes the trash entries that are due, oldest first, and returns the remaining entries.
func (a *Agent) emptyTrash(ctx context.Context, isDue func(trashed) bool) (rest []trashed, failed error) {
	// Hold the lock, so that a trash volume that is being filled is not mistaken for an empty one.
	a.trashing.Lock()
	all, err := a.Engine.Volumes(ctx)
	trash := trashAmong(all)
	a.trashing.Unlock()
	if err != nil {
		return nil, err
	}
	for _, t := range slices.Concat(redundantAmong(all), trash) {
		used := a.usedPercent(t.dir)
		if !isDue(t) {
			rest = append(rest, t)
			continue
		}
		if err := a.deleteFromTrash(ctx, t); err != nil {
			rest = append(rest, t)
			failed = err // a container may be using this volume, which must not block the deletion of the others
		} else if !t.empty {
			a.Log.Info("data deleted from the trash", zap.String("name", t.Name), zap.Int("disk-used-percent", int(used)))
		}
	}
	a.trash.Store(&rest)
	return rest, failed
}

func (a *Agent) deleteFromTrash(ctx context.Context, t trashed) error {
	ctx, unlock, err := a.locks.take(ctx, t.Name, false)
	if err != nil {
		return err
	}
	defer unlock()
	if t.SetAside {
		if err := a.checkStillRedundant(ctx, t.Name); err != nil {
			return err
		}
	}
	return a.Engine.RemoveVolume(ctx, t.Name)
}

// usedPercent returns the usage of the file system that holds a volume's directory, as the higher of its
// block and inode usage in percent. It returns 0 if the usage is unknown.
func usedPercent(dir string) (percent float64) {
	var disk unix.Statfs_t
	volumes := filepath.Dir(filepath.Dir(dir)) // this directory still exists after the volume has been removed
	if unix.Statfs(volumes, &disk) != nil {
		return 0
	}
	if used := disk.Blocks - disk.Bfree; used > 0 {
		percent = 100 * float64(used) / float64(used+disk.Bavail)
	}
	if disk.Files > 0 {
		percent = max(percent, 100*float64(disk.Files-disk.Ffree)/float64(disk.Files))
	}
	return percent
}
