package volume

import (
	"context"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/reclaim"
)

// Reclaimable returns the restore points and the trash as sources of disk space. It needs RunPoints and RunTrash.
func (a *Agent) Reclaimable() []reclaim.Source {
	return []reclaim.Source{
		{
			Name:  "first passes of restore points",
			Class: reclaim.Cache,
			Dirs:  func(context.Context) []string { return a.points.firstPasses.dirs() },
			IsDue: reclaim.IsLow,
			Free: func(ctx context.Context, _ string, _ func() bool) error {
				return a.points.firstPasses.dropAll(ctx)
			},
		},
		{
			Name:  "restore points",
			Class: reclaim.UserData,
			Dirs:  a.pointDirs,
			IsDue: func(fs api.FileSystem) bool {
				return reclaim.IsLow(fs) && !a.points.isRestoring()
			},
			Free:    a.freePoints,
			Backoff: trashRetry,
		},
		{
			Name:    "trash",
			Class:   reclaim.UserData,
			Dirs:    a.trashDirs,
			IsDue:   a.isTrashDue,
			Free:    a.freeTrash,
			Backoff: trashRetry,
		},
	}
}

func (a *Agent) pointDirs(context.Context) []string {
	if dir := a.points.dir.Load(); dir != nil && *dir != "" {
		return []string{*dir}
	}
	return nil
}

func (a *Agent) freePoints(ctx context.Context, dir string, isEnough func() bool) error {
	defer a.points.changed.Notify()
	for !isEnough() {
		if isLeft, err := a.giveWay(ctx, dir); err != nil || !isLeft {
			return err
		}
	}
	return nil
}

// trashDirs can return two directories, because written project files are not in the engine's directory.
func (a *Agent) trashDirs(context.Context) (dirs []string) {
	for _, t := range *a.trash.Load() {
		if !slices.Contains(dirs, t.root()) {
			dirs = append(dirs, t.root())
		}
	}
	return dirs
}

func (a *Agent) isTrashDue(fs api.FileSystem) bool {
	return slices.ContainsFunc(*a.trash.Load(), func(t trashed) bool { return t.root() == fs.Dir && t.isDue(time.Now(), fs.Pressure()) })
}

// freeTrash measures the disk for each entry, because the limit depends on the entry's age.
func (a *Agent) freeTrash(ctx context.Context, dir string, _ func() bool) error {
	_, err := a.emptyTrash(ctx, func(t trashed) bool { return t.root() == dir && t.isDue(time.Now(), a.usedPercent(t.dir)) })
	a.trashChanged.Notify()
	return err
}
