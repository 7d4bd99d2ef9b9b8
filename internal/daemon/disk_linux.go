package daemon

import (
	"context"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/reclaim"
	"github.com/shoal-cluster/shoal/task/usage"
)

// newReclaimer returns the component that frees disk space. The build cache follows the images, because it keeps the
// layers of removed images.
func (a *assembly) newReclaimer() *reclaim.Reclaimer {
	r := reclaim.New(measureDir, a.log)
	r.Add(a.volumes.Reclaimable()...)
	r.Add(a.local.images.Reclaimable(a.disk.knownDirs))
	r.Add(a.builder.Reclaimable(a.disk.knownDirs)...)
	r.Add(a.storedImages.Reclaimable())
	a.volumes.Reclaimer = r
	return r
}

// measureDir implements reclaim.Measure.
func measureDir(dir string) (fs api.FileSystem, device uint64, err error) {
	var stat unix.Stat_t
	if err := unix.Stat(dir, &stat); err != nil {
		return fs, 0, err
	}
	fs, err = usage.FileSystemOf(dir)
	return fs, stat.Dev, err
}

// engineDisk measures the disks that hold Docker Engine's data.
type engineDisk struct {
	// find returns the engine's own directory first.
	find  func(context.Context) ([]string, error)
	found atomic.Pointer[[]string] // nil until Docker Engine has answered
}

func (d *engineDisk) dirs(ctx context.Context) ([]string, error) {
	if found := d.found.Load(); found != nil {
		return *found, nil
	}
	found, err := d.find(ctx)
	if err == nil {
		d.found.Store(&found)
	}
	return found, err
}

func (d *engineDisk) knownDirs(ctx context.Context) []string {
	dirs, _ := d.dirs(ctx) // An engine that does not answer cannot remove anything either.
	return dirs
}

// measure measures the disk of the engine's own directory, which has the volumes.
func (d *engineDisk) measure(ctx context.Context) (api.FileSystem, error) {
	dirs, err := d.dirs(ctx)
	if err != nil {
		return api.FileSystem{}, err
	}
	return usage.FileSystemOf(dirs[0])
}

// measureFullest measures containerd's disk instead, if that has the images and is fuller.
func (d *engineDisk) measureFullest(ctx context.Context) (api.FileSystem, error) {
	fullest, err := d.measure(ctx)
	if err != nil {
		return fullest, err
	}
	for _, dir := range d.knownDirs(ctx)[1:] {
		if fs, err := usage.FileSystemOf(dir); err == nil && fs.Pressure() > fullest.Pressure() {
			fullest = fs
		}
	}
	return fullest, nil
}
