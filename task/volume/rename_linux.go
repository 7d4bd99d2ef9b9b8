package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/containerd/errdefs"

	"shoal/internal/api"
	"shoal/internal/atomicfile"
	"shoal/internal/notify"
	"shoal/task/volume/mirror"
)

// The jobs here give whole directories another role, by renaming them. Each finds out what an earlier
// attempt has done, so it can be killed anywhere, and no state has half of the data.

// arrival is a directory that is to become the data of a volume.
type arrival struct {
	api.JobVolume
	from    local // the copy, or what was restored
	version string
}

// activate makes copies, or a restored backup, the data of volumes. What these have is set aside.
func (a *Agent) activate(ctx context.Context, job api.VolumeJob) (r api.JobResult, err error) {
	var due []arrival
	for _, v := range job.Volumes { // all are checked before any changes
		if err := a.unused(ctx, v.Name); err != nil {
			return r, err
		}
		if own, ok, err := a.find(ctx, v.Name); err != nil {
			return r, err
		} else if ok && own.hasArrived(job.Until) {
			continue
		}
		next, err := a.check(ctx, v, job.Restored)
		switch {
		case err != nil:
			return r, err
		case job.Version != "" && next.version != job.Version:
			return r, fmt.Errorf("what has arrived of volume %s is not what was sent last", v.Name)
		case len(due) > 0 && next.version != due[0].version:
			return r, fmt.Errorf("the copies of volumes %s and %s are of different moments", due[0].Name, v.Name)
		}
		due = append(due, next)
	}
	for _, v := range job.Volumes {
		i := slices.IndexFunc(due, func(d arrival) bool { return d.Name == v.Name })
		if i >= 0 {
			if err := a.replace(ctx, due[i], job.Until); err != nil {
				return r, fmt.Errorf("give volume %s its data: %w", v.Name, err)
			}
		}
		if _, ok, err := a.find(ctx, api.AsideName(v.Name, job.Until)); err != nil {
			return r, err
		} else if ok {
			r.Aside = append(r.Aside, v.Name)
		}
	}
	return r, nil
}

// check returns the copy of a volume, or what was restored, if that is whole.
func (a *Agent) check(ctx context.Context, v api.JobVolume, restored bool) (arrival, error) {
	prefix := copyPrefix
	if restored {
		prefix = restorePrefix
	}
	from, ok, err := a.find(ctx, prefix+v.Name)
	if err == nil && !ok {
		err = fmt.Errorf("volume %s, which has the data for %s, was removed from the engine", prefix+v.Name, v.Name)
	}
	next := arrival{JobVolume: v, from: from}
	if err != nil {
		return next, err
	}
	if restored {
		version, err := os.ReadFile(filepath.Join(from.Dir, versionFile))
		next.version = string(version)
		return next, err
	}
	replica, err := mirror.Open(from.Dir)
	if err == nil {
		next.version, err = replica.State().Version, replica.Check(ctx)
	}
	if err != nil {
		return next, fmt.Errorf("the copy of volume %s cannot be used: %w", v.Name, err)
	}
	return next, nil
}

func (a *Agent) replace(ctx context.Context, next arrival, occasion time.Time) error {
	if _, err := a.setAside(ctx, next.JobVolume, occasion); err != nil {
		return err
	}
	own, err := a.create(ctx, next.Name, next.Labels)
	if err != nil {
		return err
	}
	data := filepath.Join(next.from.Dir, dataDir)
	if err := atomicfile.Write(own.beside(arrivedFile), []byte(arrivalOf(data, occasion)), 0o600); err != nil {
		return err
	}
	if err := moveDir(data, own.Dir); err != nil {
		return err
	}
	return own.forgetLeft()
}

// arrivalOf names a directory, whatever its path, and why it becomes a volume's.
func arrivalOf(dir string, occasion time.Time) string {
	info, err := os.Lstat(dir)
	if err != nil {
		return ""
	}
	return fmt.Sprintln(occasion.UnixNano(), info.Sys().(*syscall.Stat_t).Ino)
}

func (v local) hasArrived(occasion time.Time) bool {
	noted, err := os.ReadFile(v.beside(arrivedFile))
	return err == nil && len(noted) > 0 && string(noted) == arrivalOf(v.Dir, occasion)
}

func (v local) forgetLeft() error {
	if err := os.Remove(v.beside(leftFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// setAside gives the data of a volume another name, and returns the volume's if there is any under that.
func (a *Agent) setAside(ctx context.Context, v api.JobVolume, until time.Time) (aside []string, err error) {
	name := api.AsideName(v.Name, until)
	own, ok, err := a.find(ctx, v.Name)
	if err != nil {
		return nil, err
	}
	if ok && own.hasData() {
		if err := a.unused(ctx, v.Name); err != nil {
			return nil, err
		}
		to, err := a.create(ctx, name, own.Labels)
		if err == nil {
			err = own.takeData(to.Dir)
		}
		if err != nil {
			return nil, fmt.Errorf("set the data of volume %s aside: %w", v.Name, err)
		}
	}
	if _, ok, err = a.find(ctx, name); ok {
		aside = []string{v.Name}
	}
	return aside, err
}

// keepAsCopy makes a volume that has moved away the copy of its new home. The result has its size if that worked.
func (a *Agent) keepAsCopy(ctx context.Context, name, version string) (r api.JobResult, err error) {
	own, ok, err := a.find(ctx, name)
	if err != nil {
		return r, err
	}
	to, err := a.createFor(ctx, copyPrefix, name)
	if err != nil {
		return r, err
	}
	// After an earlier attempt, a volume of this name is another one. If that was interrupted, or there is no
	// data, the next transfer completes the copy.
	replica, err := mirror.Open(to.Dir)
	if ok && own.hasData() && (err != nil || replica.State().Version != version) {
		replica, err = a.adopt(ctx, own, to, version)
	}
	if err != nil {
		return r, fmt.Errorf("keep volume %s as a copy: %w", name, err)
	}
	if s := replica.State(); s.Version == version {
		r.Bytes = map[string]uint64{name: uint64(s.Bytes)}
	}
	a.removeEmpty(ctx, name)
	return r, nil
}

func (a *Agent) adopt(ctx context.Context, own, to local, version string) (*mirror.Replica, error) {
	data := filepath.Join(to.Dir, dataDir)
	for _, step := range []func() error{
		func() error { return a.unused(ctx, own.name) },
		func() error { return mirror.Release(to.Dir) },
		func() error { return os.RemoveAll(data) },
		func() error { return own.takeData(data) },
	} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	return mirror.Adopt(ctx, to.Dir, version)
}

const removeTries, removePause = 10, 200 * time.Millisecond

// delete deletes the data of a volume.
func (a *Agent) delete(ctx context.Context, name string) error {
	own, ok, err := a.find(ctx, name)
	if err != nil || !ok {
		return err
	}
	trash := own.beside(trashDir)
	for _, step := range []func() error{
		func() error { return a.unused(ctx, name) },
		func() error { return errors.Join(os.RemoveAll(trash), os.MkdirAll(own.Dir, 0o755)) },
		func() error { return own.takeData(trash) },
		func() error { return os.RemoveAll(trash) },
	} {
		if err := step(); err != nil {
			return fmt.Errorf("delete volume %s: %w", name, err)
		}
	}
	// The container of a task that has just ended has the volume until the engine has removed it.
	for range removeTries {
		if !errdefs.IsConflict(a.Engine.RemoveVolume(ctx, name)) || !notify.Sleep(ctx, removePause) {
			break
		}
	}
	a.removeEmpty(ctx, name)
	return nil
}

// dropCopy deletes the copy of a volume, and what was restored for it.
func (a *Agent) dropCopy(ctx context.Context, name string) error {
	return errors.Join(a.Engine.RemoveVolume(ctx, copyPrefix+name), a.Engine.RemoveVolume(ctx, restorePrefix+name))
}
