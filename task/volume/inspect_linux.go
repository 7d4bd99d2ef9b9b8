package volume

import (
	"cmp"
	"context"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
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
// Without names, it returns an inventory.
func (a *Agent) Inspect(ctx context.Context, names []string, measure bool) (api.NodeVolumes, error) {
	if len(names) == 0 {
		return a.inventory(ctx)
	}
	out := api.NodeVolumes{Volumes: map[string]api.VolumeFacts{}}
	var measureUntil time.Time
	if measure {
		measureUntil = time.Now().Add(measureTime)
	}
	for _, name := range names {
		f, err := a.inspect(ctx, name, measureUntil)
		if err != nil {
			return out, err
		}
		if f.Exists || f.Lost != "" || f.Replica != nil || f.Mounted {
			out.Volumes[name] = f
		}
	}
	if !measure {
		return out, nil
	}
	root, err := a.Engine.RootDir(ctx)
	if err != nil {
		return out, err
	}
	out.Free, out.Owners = freeSpace(filepath.Join(root, "volumes")), remapped.FindString(filepath.Base(root))
	all, err := a.Engine.Volumes(ctx)
	for _, t := range trashAmong(all) { // the trash gives way when the disk fills
		if t.Bytes != nil && !t.empty {
			out.Free += *t.Bytes
		}
	}
	return out, err
}

// inspect returns what the engine has of one volume. It measures the size until a time, unless that is zero.
func (a *Agent) inspect(ctx context.Context, name string, measureUntil time.Time) (f api.VolumeFacts, err error) {
	found, err := a.Engine.Volume(ctx, name)
	if err == nil {
		f = local{found, name}.facts()
	} else if !errdefs.IsNotFound(err) {
		return f, err
	}
	if f.Replica, err = a.inspectReplica(ctx, name); err != nil || !f.Exists {
		return f, err
	}
	users, err := a.Engine.VolumeUsers(ctx, name)
	if err != nil {
		return f, err
	}
	for _, u := range users {
		if u.TaskID == "" {
			f.Others = append(f.Others, u.Name)
		}
	}
	if f.Driver == "" && !measureUntil.IsZero() {
		f.Bytes = diskUsage(found.Dir, measureUntil)
	}
	return f, nil
}

// inspectReplica returns what the engine has of a volume's replica; nil if nothing. What is left of a restore
// counts as an incomplete replica, because the same job removes both.
func (a *Agent) inspectReplica(ctx context.Context, name string) (*api.ReplicaFacts, error) {
	found, err := a.Engine.Volume(ctx, copyPrefix+name)
	if err == nil {
		return local{found, copyPrefix + name}.replicaFacts(), nil
	}
	if errdefs.IsNotFound(err) {
		_, err = a.Engine.Volume(ctx, restorePrefix+name)
	}
	if errdefs.IsNotFound(err) {
		return nil, nil
	}
	return &api.ReplicaFacts{}, err
}

// facts returns what the files of a volume show.
func (v local) facts() api.VolumeFacts {
	if v.Driver != "" {
		return api.VolumeFacts{Exists: true, Driver: v.Driver, HostPath: v.HostPath, Labels: v.Labels}
	}
	mounted := v.look().Mounted
	if v.left() {
		return api.VolumeFacts{Mounted: mounted} // a mounted disk still prevents a move, failover or restore to this node
	}
	r, loss := v.observe(nil)
	if loss != "" {
		return api.VolumeFacts{Data: r.Data, Lost: loss, Mounted: mounted}
	}
	return api.VolumeFacts{Exists: true, HasData: v.hasData(), Labels: v.Labels, Data: r.Data, Prunable: v.Prunable, Mounted: mounted}
}

// inventory returns the volumes whose data has an identity, the replicas and the trash. It takes one request
// to the engine.
func (a *Agent) inventory(ctx context.Context) (api.NodeVolumes, error) {
	out := api.NodeVolumes{Volumes: map[string]api.VolumeFacts{}}
	all, err := a.Engine.Volumes(ctx)
	if err != nil {
		return out, err
	}
	for _, found := range all {
		v := local{found, found.Name}
		if v.Driver != "" {
			continue
		}
		if _, _, isAside := api.ParseAsideName(v.name); isAside {
			out.Aside = append(out.Aside, v.name)
		}
		if name, isReplica := strings.CutPrefix(v.name, copyPrefix); isReplica {
			f := out.Volumes[name]
			f.Replica = v.replicaFacts()
			out.Volumes[name] = f
		} else if name, isRestored := strings.CutPrefix(v.name, restorePrefix); isRestored {
			f := out.Volumes[name]
			f.Replica = cmp.Or(f.Replica, &api.ReplicaFacts{})
			out.Volumes[name] = f
		} else if exists(v.beside(recordFile)) {
			f := v.facts()
			f.Labels, f.Replica = nil, out.Volumes[v.name].Replica
			out.Volumes[v.name] = f
		}
	}
	// A volume that a user has created for a disk has no record, but the disk prevents a failover to the replica.
	for _, found := range all {
		v := local{found, found.Name}
		if f := out.Volumes[v.name]; f.Replica != nil && !exists(v.beside(recordFile)) {
			f.Mounted = v.facts().Mounted
			out.Volumes[v.name] = f
		}
	}
	for _, t := range trashAmong(all) {
		if !t.empty {
			out.Trash = append(out.Trash, t.TrashEntry)
		}
	}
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
