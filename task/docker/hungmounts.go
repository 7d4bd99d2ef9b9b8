package docker

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/mountcheck"
)

// Engine 20.10 reads a volume's directory whenever it describes the volume, and all engines do so to measure it. The
// engine is therefore not asked about a volume whose mount hangs.

// volumeDir returns where an engine with the given data directory keeps a volume of its local driver.
func volumeDir(root, name string) string { return filepath.Join(root, "volumes", name, "_data") }

// checkMounts returns a *mountcheck.HungError if the source of a mount hangs.
func (lv *LocalVolumes) checkMounts(ctx context.Context, mounts ...mount.Mount) error {
	var paths []string
	for _, m := range mounts {
		switch {
		case m.Type == mount.TypeBind:
			paths = append(paths, filepath.Clean(m.Source))
		case m.Type == mount.TypeVolume && m.Source != "":
			root, err := lv.conn.DataDir(ctx)
			if err != nil {
				return err
			}
			paths = append(paths, volumeDir(root, m.Source))
		}
	}
	return lv.Mounts.Check(paths...)
}

// scanVolumes lists the directories of the local volumes without the engine. It sets only Name, Dir and Hung.
func (lv *LocalVolumes) scanVolumes(ctx context.Context) (all []task.Volume, err error) {
	root, err := lv.conn.DataDir(ctx)
	if err != nil {
		return nil, err
	}
	parent := filepath.Join(root, "volumes")
	if err := lv.Mounts.Check(parent); err != nil {
		return nil, err
	}
	entries, _ := os.ReadDir(parent) // The engine may be on another machine.
	points := mountcheck.MountPoints()
	var elsewhere []string
	for _, entry := range entries {
		if !entry.IsDir() {
			continue
		}
		dir := volumeDir(root, entry.Name())
		all = append(all, task.Volume{Name: entry.Name(), Dir: dir})
		if points[dir] != "" || points[filepath.Dir(dir)] != "" || isLink(dir) {
			elsewhere = append(elsewhere, dir)
		}
	}
	if lv.Mounts.Check(elsewhere...) != nil {
		hung := lv.Mounts.Hung()
		for i := range all {
			all[i].Hung = slices.Contains(hung, all[i].Dir)
		}
	}
	return all, nil
}

func isLink(path string) bool {
	_, err := os.Readlink(path)
	return err == nil
}

func isHung(v task.Volume) bool { return v.Hung }

// inspectEach completes the result of scanVolumes with one request for each volume that does not hang.
func (lv *LocalVolumes) inspectEach(ctx context.Context, scanned []task.Volume) (all []task.Volume, err error) {
	for _, v := range scanned {
		if !v.Hung {
			if v, err = lv.Volume(ctx, v.Name); errdefs.IsNotFound(err) {
				continue
			} else if err != nil {
				return nil, err
			}
		}
		all = append(all, v)
	}
	return all, nil
}

// pathsToCheck returns the sources of the mounts of running containers, and the paths that were found to hang before.
func (lv *LocalVolumes) pathsToCheck(containers []container.Summary) []string {
	paths, root := lv.Mounts.Hung(), lv.conn.lastDataDir.Load()
	for _, c := range containers {
		for _, m := range c.Mounts {
			switch {
			case phase(c.State) != task.Running:
			case m.Type == mount.TypeVolume && m.Driver == "local" && root != nil:
				paths = append(paths, volumeDir(*root, m.Name))
			case filepath.IsAbs(m.Source):
				paths = append(paths, filepath.Clean(m.Source))
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// FindHungMounts reads the local volumes and the mounts of all tasks now, and returns the result of HungMounts.
func (lv *LocalVolumes) FindHungMounts(ctx context.Context) []string {
	containers, _ := lv.conn.find(ctx, labelCluster) // Without the engine, the paths that are known to hang remain.
	paths := lv.pathsToCheck(containers)
	lv.Mounts.Start(paths...)
	_, _ = lv.scanVolumes(ctx)
	_ = lv.Mounts.Check(paths...)
	return lv.HungMounts()
}

// HungMounts returns the names of the volumes, and the host paths, that are known to hang.
func (lv *LocalVolumes) HungMounts() []string {
	hung, root := lv.Mounts.Hung(), lv.conn.lastDataDir.Load()
	for i, path := range hung {
		if name := filepath.Base(filepath.Dir(path)); root != nil && path == volumeDir(*root, name) {
			hung[i] = name
		}
	}
	return hung
}
