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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task/volume/mirror"
)

// convertToReplica turns a volume that has moved to another node into a replica of the volume on its new home node.
// If the conversion succeeds, the result contains the size of the replica.
func (a *Agent) convertToReplica(ctx context.Context, job api.VolumeJob) (r api.JobResult, err error) {
	v := job.Volumes[0]
	own, ok, err := a.find(ctx, v.Name)
	if err != nil {
		return r, err
	}
	to, err := a.createFor(ctx, copyPrefix, v.Name)
	if err != nil {
		return r, err
	}
	// If an earlier attempt already converted the data, a volume with this name is a different volume. If the
	// earlier attempt was interrupted, or the volume has no data, the next transfer completes the replica.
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

// adopt moves the data of a volume into the volume's replica on this node.
func (a *Agent) adopt(ctx context.Context, own, to local, job api.VolumeJob) (*mirror.Replica, error) {
	v := job.Volumes[0]
	if err := errors.Join(a.checkNotInUse(ctx, own.name), to.mayGiveUp(v.Data)); err != nil {
		return nil, err
	}
	if err := a.clearReplica(ctx, to, v, "a volume replica that newer data has replaced"); err != nil {
		return nil, err
	}
	was, _ := own.record()
	// Store the new generation of the volume's data in the replica's metadata record. If the cluster is later
	// restored from a backup, it learns from this record that the volume has moved.
	if job.BeginsGeneration {
		was.Data = was.Data.Adopt(v.Data)
	}
	if _, err := to.editRecord(func(r *record) { *r = record{Data: was.Data, At: job.Until, HadData: true} }); err != nil {
		return nil, err
	}
	if err := own.moveDataTo(to.replicaData().Dir); err != nil {
		return nil, err
	}
	return mirror.Adopt(ctx, to.Dir, job.Version)
}

const removeTries, removePause = 10, 200 * time.Millisecond

// delete moves the data of a volume to the trash, or deletes the data permanently if job.Purge is set.
func (a *Agent) delete(ctx context.Context, job api.VolumeJob) error {
	v := job.Volumes[0]
	own, ok, err := a.find(ctx, v.Name)
	if err != nil || !ok {
		return err
	}
	if err := a.checkNotInUse(ctx, v.Name); err != nil {
		return fmt.Errorf("delete volume %s: %w", v.Name, err)
	}
	if strings.HasPrefix(v.Name, api.TrashPrefix) {
		defer a.trashChanged.Notify()
	}
	purges := job.Purge || !own.hasData()
	if !purges {
		err = a.toTrash(ctx, v, cmp.Or(job.Reason, "the volume was moved or removed"), own.Dir, own.moveDataTo)
		// A full disk may have no room for the trash entry, which would be deleted at once anyway.
		purges = err != nil && freeSpace(own.Dir) == 0 && a.usedPercent(own.Dir) > diskFull
	}
	if purges {
		err = own.purge()
	}
	if err != nil {
		return fmt.Errorf("delete volume %s: %w", v.Name, err)
	}
	// Retry, because the container of a task that has just exited still references the volume until the
	// engine has removed the container.
	for range removeTries {
		if !errdefs.IsConflict(a.Engine.RemoveVolume(ctx, v.Name)) || !notify.Sleep(ctx, removePause) {
			break
		}
	}
	a.removeEmpty(ctx, v.Name)
	return nil
}

// purge permanently deletes the data of a volume. The data directory is renamed first, so that the volume
// never contains partly deleted data.
func (v local) purge() error {
	deleted := v.beside(purgeDir)
	if err := errors.Join(os.RemoveAll(deleted), os.MkdirAll(v.Dir, 0o755)); err != nil {
		return err
	}
	if err := v.moveDataTo(deleted); err != nil {
		return err
	}
	return os.RemoveAll(deleted)
}
