package volume

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/mountcheck"
)

// measureTime limits the total time that one request spends measuring the sizes of volumes.
const measureTime = 3 * time.Second

// remapped matches the name of the data directory of a Docker engine that uses userns-remap. The name
// consists of the first remapped user ID and group ID.
var remapped = lazyregexp.New(`^\d+\.\d+$`)

// Inspect returns the state of the named volumes on this node's engine. If measure is set, the result also
// includes the information that is needed to move a volume, such as sizes and free space. If names is empty,
// Inspect returns the node's volume inventory.
func (a *Agent) Inspect(ctx context.Context, names []string, measure bool) (api.NodeVolumes, error) {
	if len(names) == 0 {
		return a.inventory(ctx)
	}
	out := api.NodeVolumes{Volumes: map[string]api.VolumeFacts{}}
	var measureUntil time.Time
	var all []task.Volume
	var err error
	if measure {
		// The list comes first, because it finds all hung volumes in the time that one of them takes.
		if all, err = a.Engine.Volumes(ctx); err != nil {
			return out, err
		}
		measureUntil = time.Now().Add(measureTime)
	}
	for _, name := range names {
		if filepath.IsAbs(name) {
			out.Volumes[name] = a.inspectHostPath(name, measureUntil)
			continue
		}
		f, err := a.inspect(ctx, name, measureUntil)
		if errors.As(err, new(*mountcheck.HungError)) {
			f = hungFacts()
		} else if err != nil {
			return out, err
		}
		if f.Exists || f.Lost != "" || f.Replica != nil || f.Mounted {
			out.Volumes[name] = f
		}
	}
	if !measure {
		return out, nil
	}
	for _, t := range redundantAmong(all) {
		if f, isAsked := out.Volumes[t.Name]; isAsked {
			f.ExpiresAt = t.ExpiresAt
			out.Volumes[t.Name] = f
		}
	}
	root, err := a.Engine.RootDir(ctx)
	if err != nil {
		return out, err
	}
	disk := a.spaceAt(filepath.Join(root, "volumes"))
	out.Free = disk.free
	out.Reserve = disk.reserve()
	out.Owners = remapped().FindString(filepath.Base(root))
	for _, t := range trashAmong(all) { // count the trash as free space, because the trash is deleted when the disk fills up
		if t.Bytes != nil && !t.empty {
			out.Free += *t.Bytes
			out.TrashBytes += *t.Bytes
		}
	}
	return out, nil
}

func hungFacts() api.VolumeFacts { return api.VolumeFacts{Hung: true, Exists: true, HasData: true} }

// measure is like diskUsage, but also returns in time if a mount below the directory hangs.
func (a *Agent) measure(dir string, until time.Time) *uint64 {
	select {
	case r := <-a.measurements.DoChan(dir, func() (any, error) { return diskUsage(dir, until), nil }):
		return r.Val.(*uint64)
	case <-time.After(time.Until(until)):
		return nil
	}
}

// inspect returns the state of one volume on this node's engine. Unless measureUntil is zero, inspect also
// measures the volume's size, with measureUntil as the deadline.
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
		f.Bytes = a.measure(found.Dir, measureUntil)
	}
	return f, nil
}

// inspectReplica returns the state of a volume's replica on this node, or nil if there is no replica. Data
// left over from a restore counts as an incomplete replica, because the same job removes both.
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

// facts returns the state of a volume, as determined from its files on disk.
func (v local) facts() api.VolumeFacts {
	if v.Driver != "" {
		return api.VolumeFacts{Exists: true, Driver: v.Driver, HostPath: v.HostPath, Labels: v.Labels}
	}
	mounted := v.look().Mounted
	if v.dataMovedAway() {
		return api.VolumeFacts{Mounted: mounted} // a mounted disk still prevents a move, failover or restore to this node
	}
	r, loss := v.observe()
	if loss != "" {
		return api.VolumeFacts{Data: r.Data, Lost: loss, Mounted: mounted}
	}
	return api.VolumeFacts{Exists: true, HasData: v.hasData(), Labels: v.Labels, Data: r.Data, Prunable: v.Prunable, Mounted: mounted}
}

// inventory lists the volumes whose data has a recorded identity, the volume replicas, and the volumes in the
// trash. It needs only one request to the engine.
func (a *Agent) inventory(ctx context.Context) (api.NodeVolumes, error) {
	out := api.NodeVolumes{Volumes: map[string]api.VolumeFacts{}}
	all, err := a.Engine.Volumes(ctx)
	if err != nil {
		return out, err
	}
	for _, found := range all {
		v := local{found, found.Name}
		if v.Driver != "" || v.Hung {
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
	// A volume that a user created as the mount point for a disk has no record. Report the mounted disk
	// anyway, because it prevents a failover to the replica on this node.
	for _, found := range all {
		v := local{found, found.Name}
		if v.Hung {
			out.Volumes[strings.TrimPrefix(v.name, copyPrefix)] = hungFacts()
		} else if f := out.Volumes[v.name]; f.Replica != nil && !exists(v.beside(recordFile)) {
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

// freeSpace returns the number of free bytes on the file system that contains dir, or 0 if the number is unknown.
func freeSpace(dir string) uint64 {
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) != nil {
		return 0
	}
	return disk.Bavail * uint64(disk.Bsize)
}

// diskUsage returns the number of bytes that the files in a directory use, or nil if the size cannot be
// determined before the deadline.
func diskUsage(dir string, until time.Time) *uint64 {
	var total uint64
	linked := map[uint64]bool{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil && path == dir:
			return err
		case time.Now().After(until):
			return context.DeadlineExceeded
		case err != nil || !d.Type().IsRegular(): // ignore errors, because files may be created and removed during the walk
			return nil
		}
		if info, err := d.Info(); err == nil {
			s := info.Sys().(*syscall.Stat_t)
			if !linked[s.Ino] {
				total += uint64(min(s.Size, s.Blocks*512)) // holes in sparse files are not counted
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
