package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"shoal/internal/api"
	"shoal/internal/notify"
	"shoal/task/volume/mirror"
)

// keepAsCopy makes a volume that has moved away the replica of its new home. The result has its size if that worked.
func (a *Agent) keepAsCopy(ctx context.Context, job api.VolumeJob) (r api.JobResult, err error) {
	v := job.Volumes[0]
	own, ok, err := a.find(ctx, v.Name)
	if err != nil {
		return r, err
	}
	to, err := a.createFor(ctx, copyPrefix, v.Name)
	if err != nil {
		return r, err
	}
	// After an earlier attempt, a volume of this name is another one. If that was interrupted, or there is no
	// data, the next transfer completes the replica.
	replica, err := mirror.Open(to.Dir)
	if ok && own.hasData() && (err != nil || replica.State().Version != job.Version) {
		replica, err = a.adopt(ctx, own, to, job)
	}
	if err != nil {
		return r, fmt.Errorf("keep volume %s as a copy: %w", v.Name, err)
	}
	if s := replica.State(); s.Version == job.Version {
		r.Bytes = map[string]uint64{v.Name: uint64(s.Bytes)}
	}
	a.removeEmpty(ctx, v.Name)
	return r, nil
}

// adopt makes the data of a volume that of a replica.
func (a *Agent) adopt(ctx context.Context, own, to local, job api.VolumeJob) (*mirror.Replica, error) {
	v := job.Volumes[0]
	if err := errors.Join(a.unused(ctx, own.name), to.mayGiveUp(v.Data)); err != nil {
		return nil, err
	}
	if err := a.clearReplica(ctx, to, v, "a volume replica that newer data has replaced"); err != nil {
		return nil, err
	}
	was, _ := own.record()
	if job.BeginsGeneration { // a restored cluster learns from the replica that the volume has moved
		was.Data = was.Data.Adopt(v.Data)
	}
	if _, err := to.editRecord(func(r *record) { *r = record{Data: was.Data, At: job.Until, HadData: true} }); err != nil {
		return nil, err
	}
	if err := own.takeData(to.replicaData().Dir); err != nil {
		return nil, err
	}
	return mirror.Adopt(ctx, to.Dir, job.Version)
}

const removeTries, removePause = 10, 200 * time.Millisecond

// delete moves the data of a volume to the trash, or deletes it if the job says so.
func (a *Agent) delete(ctx context.Context, job api.VolumeJob) error {
	v := job.Volumes[0]
	own, ok, err := a.find(ctx, v.Name)
	if err != nil || !ok {
		return err
	}
	if err := a.unused(ctx, v.Name); err != nil {
		return fmt.Errorf("delete volume %s: %w", v.Name, err)
	}
	if strings.HasPrefix(v.Name, api.TrashPrefix) {
		defer a.trashChanged.Notify()
	}
	if own.hasData() && !job.Purge {
		err = a.toTrash(ctx, v, cmp.Or(job.Reason, "the volume was moved or removed"), own.Dir, own.takeData)
	} else {
		err = own.purge()
	}
	if err != nil {
		return fmt.Errorf("delete volume %s: %w", v.Name, err)
	}
	// The container of a task that has just ended has the volume until the engine has removed it.
	for range removeTries {
		if !errdefs.IsConflict(a.Engine.RemoveVolume(ctx, v.Name)) || !notify.Sleep(ctx, removePause) {
			break
		}
	}
	a.removeEmpty(ctx, v.Name)
	return nil
}

// purge deletes the data of a volume. The data is renamed first, so that the volume never has half of it.
func (v local) purge() error {
	deleted := v.beside(purgeDir)
	if err := errors.Join(os.RemoveAll(deleted), os.MkdirAll(v.Dir, 0o755)); err != nil {
		return err
	}
	if err := v.takeData(deleted); err != nil {
		return err
	}
	return os.RemoveAll(deleted)
}
