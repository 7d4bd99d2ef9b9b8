package volume

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"shoal/internal/api"
	"shoal/internal/atomicfile"
	"shoal/internal/notify"
	"shoal/task"
)

// Data that shoal no longer needs is renamed into a volume of its own, and deleted later. Each node empties
// its own trash, so that a full disk is freed even while there is no leader.

const (
	// trashCheckEvery is how often a node with data in the trash checks whether its disk is full.
	trashCheckEvery = 5 * time.Second
	// trashRetry is the wait after the engine could not list its volumes or remove one.
	trashRetry = 30 * time.Second
	// Above diskLow percent of disk usage, data stays in the trash only for shortTrashTime. A large disk can be that
	// full for years, and a mistake still needs time to be noticed. Above diskFull percent, data is deleted at once.
	diskLow, diskFull = 85.0, 95.0
	shortTrashTime    = 24 * time.Hour
)

// toTrash moves a directory with data of a volume to the trash. move renames it to the given empty directory.
func (a *Agent) toTrash(ctx context.Context, v api.JobVolume, reason, dir string, move func(to string) error) error {
	a.trashing.RLock()
	defer a.trashing.RUnlock()
	_, err := a.fillTrash(ctx, v, reason, dir, move)
	return err
}

// fillTrash is toTrash for a caller that holds a.trashing. It returns the volume in the trash.
func (a *Agent) fillTrash(ctx context.Context, v api.JobVolume, reason, dir string, move func(to string) error) (local, error) {
	now, id := time.Now().UTC(), api.NewID()
	entry := api.TrashEntry{
		Name:      api.TrashPrefix + v.Name + "." + now.Format("20060102-150405") + "-" + id[len(id)-4:],
		Volume:    v.Name,
		Reason:    reason,
		Labels:    v.Labels,
		Bytes:     diskUsage(dir, now.Add(measureTime)),
		DeletedAt: now,
		ExpiresAt: now.Add(settingsOf(v).Trash),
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
	// empty is set if the data never arrived, or has become a volume again.
	empty bool
}

// trashAmong returns the trash among the volumes of an engine, oldest first.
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

// isDue reports whether a volume in the trash is to be deleted now. One without a description never expires.
func (t trashed) isDue(now time.Time, usedPercent float64) bool {
	switch {
	case t.empty, usedPercent > diskFull:
		return true
	case usedPercent > diskLow && now.Sub(t.DeletedAt) >= shortTrashTime:
		return true
	}
	return !t.ExpiresAt.IsZero() && !now.Before(t.ExpiresAt)
}

// RunTrash deletes data in the trash when it expires or the disk is full, until ctx ends. While the trash is
// empty, it does nothing.
func (a *Agent) RunTrash(ctx context.Context) error {
	for {
		trash, err := a.emptyTrash(ctx, time.Now())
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

// awaitTrash waits until the trash has changed, or some of it is due. It returns false when ctx ends.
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
			used := a.usedPercent(trash[0].dir)
			if slices.ContainsFunc(trash, func(t trashed) bool { return t.isDue(now, used) }) {
				return true
			}
		}
	}
}

// emptyTrash deletes what is due, oldest first, and returns the rest.
func (a *Agent) emptyTrash(ctx context.Context, now time.Time) (rest []trashed, failed error) {
	// A volume that is just being filled must not be taken for an empty one.
	a.trashing.Lock()
	all, err := a.Engine.Volumes(ctx)
	trash := trashAmong(all)
	a.trashing.Unlock()
	if err != nil {
		return nil, err
	}
	for _, t := range trash {
		used := a.usedPercent(t.dir)
		if !t.isDue(now, used) {
			rest = append(rest, t)
			continue
		}
		if err := a.deleteFromTrash(ctx, t); err != nil {
			failed = err // a container may have it, which must not hold up the others
		} else if !t.empty {
			a.Log.Info("data deleted from the trash", zap.String("name", t.Name), zap.Int("disk-used-percent", int(used)))
		}
	}
	return rest, failed
}

func (a *Agent) deleteFromTrash(ctx context.Context, t trashed) error {
	ctx, unlock, err := a.locks.take(ctx, t.Name, false)
	if err != nil {
		return err
	}
	defer unlock()
	return a.Engine.RemoveVolume(ctx, t.Name)
}

// usedPercent returns how full the file system of a volume's directory is: its blocks or its inodes, whichever
// is more. It returns 0 if that is unknown.
func usedPercent(dir string) (percent float64) {
	var disk unix.Statfs_t
	volumes := filepath.Dir(filepath.Dir(dir)) // it also exists after the volume was removed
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
