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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

// The jobs in this file change the role of a whole directory (volume, replica, set aside) by renaming it.
// Each job detects what an earlier attempt has already done, so it can be killed at any point, and the data
// is never left half moved.

// errRemoved is the last part of the error for an activation whose source data no longer exists.
var errRemoved = errors.New("was removed from the engine")

// arrival is a directory that is about to become the data of a volume.
type arrival struct {
	api.JobVolume
	from local // the replica, the restored backup, or a volume in the trash
	// dir is the directory with the data, inside the replica, restored backup or trashed volume that the data
	// comes from.
	dir     string
	version string
	// fingerprint identifies the content, or is empty if it is not known.
	fingerprint string
}

// activate turns replicas, or a restored backup, into the data of volumes. The existing data of these volumes
// is set aside.
func (a *Agent) activate(ctx context.Context, job api.VolumeJob) (r api.JobResult, err error) {
	var due []arrival
	var hostPaths []api.JobVolume
	for _, v := range job.Volumes { // check all volumes before changing any
		if v.HostPath != "" {
			if err := a.checkStagedPath(ctx, v, job.Version); err != nil {
				return r, err
			}
			hostPaths = append(hostPaths, v)
			continue
		}
		if err := a.checkNotInUse(ctx, v.Name); err != nil {
			return r, err
		}
		if own, ok, err := a.find(ctx, v.Name); err != nil {
			return r, err
		} else if ok && own.hasArrived(job.Until) {
			if err := own.finishArrival(v.Data); err != nil {
				return r, err
			}
			continue
		}
		next, err := a.check(ctx, v, job)
		switch {
		case err != nil:
			return r, err
		case job.Version != "" && next.version != job.Version:
			return r, fmt.Errorf("the received data of volume %s is not the version that was sent last", v.Name)
		case len(due) > 0 && next.version != due[0].version:
			return r, fmt.Errorf("the replicas of volumes %s and %s were taken at different times", due[0].Name, v.Name)
		}
		due = append(due, next)
	}
	if r.Aside, err = a.activateHostPaths(hostPaths, job.Until); err != nil {
		return r, err
	}
	r.Fingerprints = map[string]string{}
	for _, v := range job.Volumes {
		i := slices.IndexFunc(due, func(d arrival) bool { return d.Name == v.Name })
		if i >= 0 {
			if err := a.replace(ctx, due[i], job.Until, job.Discard); err != nil {
				return r, fmt.Errorf("replace the data of volume %s: %w", v.Name, err)
			}
			r.Fingerprints[v.Name] = due[i].fingerprint
			a.noteReplacement(ctx, v, job.Until, due[i].fingerprint)
		}
		if _, ok, err := a.find(ctx, api.AsideName(v.Name, job.Until)); err != nil {
			return r, err
		} else if ok {
			r.Aside = append(r.Aside, v.Name)
		}
	}
	return r, nil
}

// check returns the data that a job will turn into the volume, or an error if that data is incomplete.
func (a *Agent) check(ctx context.Context, v api.JobVolume, job api.VolumeJob) (arrival, error) {
	name := copyPrefix + v.Name
	switch {
	case job.Undelete != "":
		name = job.Undelete
	case job.Restored:
		name = restorePrefix + v.Name
	}
	from, ok, err := a.find(ctx, name)
	if err == nil && (!ok || job.Undelete != "" && !from.hasData()) {
		err = fmt.Errorf("volume %s, which has the data for %s, %w", name, v.Name, errRemoved)
	}
	next := arrival{JobVolume: v, from: from, dir: from.replicaData().Dir}
	if err != nil {
		return next, err
	}
	if job.Undelete != "" {
		next.dir, next.version = from.Dir, job.Version
		return next, a.checkNotInUse(ctx, name)
	}
	if job.Restored {
		version, err := os.ReadFile(filepath.Join(from.Dir, versionFile))
		next.version = string(version)
		fingerprint, _ := os.ReadFile(from.beside(fingerprintFile)) // Most restores have no such file.
		next.fingerprint = string(fingerprint)
		return next, err
	}
	replica, err := a.replicas.open(v.Name, from.Dir)
	if err == nil {
		next.version, err = replica.State().Version, replica.Check(ctx)
	}
	if err != nil {
		return next, fmt.Errorf("the copy of volume %s cannot be used: %w", v.Name, err)
	}
	next.fingerprint = replica.Fingerprint()
	return next, nil
}

func (a *Agent) replace(ctx context.Context, next arrival, occasion time.Time, discard bool) error {
	if discard {
		if err := a.discard(ctx, next.JobVolume); err != nil {
			return err
		}
	}
	if _, err := a.setAside(ctx, next.JobVolume, occasion); err != nil {
		return err
	}
	own, err := a.create(ctx, next.Name, next.Labels)
	if err != nil {
		return err
	}
	if err := own.forgetRecord(); err != nil {
		return err
	}
	if err := atomicfile.Write(own.beside(arrivedFile), []byte(arrivalOf(next.dir, occasion)), 0o600); err != nil {
		return err
	}
	if err := moveDir(next.dir, own.Dir); err != nil {
		return err
	}
	if err := next.from.forgetRecord(); err != nil {
		return err
	}
	return own.finishArrival(next.Data)
}

// discard moves the data that a restore replaces to the trash.
func (a *Agent) discard(ctx context.Context, v api.JobVolume) error {
	own, ok, err := a.find(ctx, v.Name)
	if err != nil || !ok || !own.hasData() {
		return err
	}
	a.trashing.RLock()
	defer a.trashing.RUnlock()
	to, err := a.fillTrash(ctx, v, "a restore has replaced the data", own.Dir, own.moveDataTo)
	if err == nil {
		a.points.noteReplaced(v.Name, to)
	}
	return err
}

// finishArrival stores the identity of the data that has just become the volume.
func (v local) finishArrival(data api.DataIdentity) error {
	if !data.IsUnset() {
		_, err := v.editRecord(func(r *record) {
			r.Data = r.Data.Adopt(data)
			r.see(v.look())
		})
		if err != nil {
			return err
		}
	}
	return v.forgetLeft()
}

// arrivalOf returns a string that identifies a directory by its inode, independently of its path, together
// with the time of the operation that makes it a volume's data.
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

// setAside moves the data of a volume into a volume with another name. It returns the original volume's name
// if set-aside data exists afterwards.
func (a *Agent) setAside(ctx context.Context, v api.JobVolume, until time.Time) (aside []string, err error) {
	name := api.AsideName(v.Name, until)
	own, ok, err := a.find(ctx, v.Name)
	if err != nil {
		return nil, err
	}
	if ok && own.hasData() {
		if err := a.checkNotInUse(ctx, v.Name); err != nil {
			return nil, err
		}
		to, err := a.create(ctx, name, own.Labels)
		if err == nil {
			err = own.moveDataTo(to.Dir)
		}
		if err != nil {
			a.removeEmpty(ctx, name) // otherwise the empty volume would be listed as having the data
			return nil, fmt.Errorf("set the data of volume %s aside: %w", v.Name, err)
		}
		a.points.noteReplaced(v.Name, to)
	}
	if _, ok, err = a.find(ctx, name); ok {
		aside = []string{v.Name}
	}
	return aside, err
}

// undelete works like activate, but takes the data from the trash or from a volume that was set aside. The
// volume that held the data is removed.
func (a *Agent) undelete(ctx context.Context, job api.VolumeJob) (api.JobResult, error) {
	ctx, unlock, err := a.locks.take(ctx, job.Undelete, false)
	if err != nil {
		return api.JobResult{}, err
	}
	defer unlock()
	if err := a.keepGroupOf(ctx, job.Undelete); err != nil {
		return api.JobResult{}, err
	}
	r, err := a.activate(ctx, job)
	if errors.Is(err, errRemoved) && a.isUntouched(ctx, job.Volumes[0].Name, job.Until) {
		return api.JobResult{NothingToUndelete: true}, nil
	}
	if err == nil {
		a.removeEmpty(ctx, job.Undelete)
		a.trashChanged.Notify()
	}
	return r, err
}

// isUntouched reports whether it is certain that no earlier attempt of an activation has set a volume's data aside.
func (a *Agent) isUntouched(ctx context.Context, name string, occasion time.Time) bool {
	_, isAside, err := a.find(ctx, api.AsideName(name, occasion))
	return err == nil && !isAside
}
