package volume

import (
	"context"
	"io/fs"
	"path/filepath"
	"regexp"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"shoal/internal/api"
)

// measureTime bounds how long the sizes of all volumes in a question are measured.
const measureTime = 3 * time.Second

// remapped matches the directory of an engine with userns-remap, whose name is the first user and group.
var remapped = regexp.MustCompile(`^\d+\.\d+$`)

// Inspect returns what the engine has of some volumes. With measure, it adds what a move needs to know.
func (a *Agent) Inspect(ctx context.Context, names []string, measure bool) (api.NodeVolumes, error) {
	out := api.NodeVolumes{Volumes: map[string]api.VolumeFacts{}}
	until := time.Now().Add(measureTime)
	for _, name := range names {
		found, err := a.Engine.Volume(ctx, name)
		v := local{found, name}
		if errdefs.IsNotFound(err) || err == nil && v.Driver == "" && v.left() {
			continue
		}
		if err != nil {
			return out, err
		}
		users, err := a.Engine.VolumeUsers(ctx, name)
		if err != nil {
			return out, err
		}
		f := api.VolumeFacts{Exists: true, Driver: v.Driver, Labels: v.Labels}
		for _, u := range users {
			if u.TaskID == "" {
				f.Others = append(f.Others, u.Name)
			}
		}
		if v.Driver == "" {
			if f.HasData = v.hasData(); measure {
				f.Bytes = diskUsage(v.Dir, until)
			}
		}
		out.Volumes[name] = f
	}
	if !measure {
		return out, nil
	}
	root, err := a.Engine.RootDir(ctx)
	if err != nil {
		return out, err
	}
	out.Free, out.Owners = freeSpace(filepath.Join(root, "volumes")), remapped.FindString(filepath.Base(root))
	return out, nil
}

// freeSpace returns the bytes that a directory's file system has left; 0 if that is unknown.
func freeSpace(dir string) uint64 {
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) != nil {
		return 0
	}
	return disk.Bavail * uint64(disk.Bsize)
}

// diskUsage returns the bytes that the files in a directory take, or nil if that is not known in time.
func diskUsage(dir string, until time.Time) *uint64 {
	var total uint64
	linked := map[uint64]bool{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil && path == dir:
			return err
		case time.Now().After(until):
			return context.DeadlineExceeded
		case err != nil || !d.Type().IsRegular(): // files come and go
			return nil
		}
		if info, err := d.Info(); err == nil {
			s := info.Sys().(*syscall.Stat_t)
			if !linked[s.Ino] {
				total += uint64(min(s.Size, s.Blocks*512)) // without holes
			}
			if s.Nlink > 1 {
				linked[s.Ino] = true
			}
		}
		return nil
	})
	if err != nil {
		return nil
	}
	return &total
}
