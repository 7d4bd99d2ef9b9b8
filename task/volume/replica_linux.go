package volume

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/volume/mirror"
)

// replicaData returns the data directory of a replica, wrapped as a volume.
func (v local) replicaData() local {
	return local{task.Volume{Dir: filepath.Join(v.Dir, dataDir)}, v.name}
}

// replicaFacts describes a replica without reading its files.
func (v local) replicaFacts() *api.ReplicaFacts {
	r, _ := v.record()
	emptied := r.HadData && !v.replicaData().hasData()
	return &api.ReplicaFacts{Complete: mirror.LooksComplete(v.Dir) && !emptied, Data: r.Data, At: r.At, Final: r.Final}
}

// replicated writes the record of a replica after a commit.
func (v local) replicated(r record) error {
	r.HadData = v.replicaData().hasData()
	_, err := v.editRecord(func(old *record) { *old = r })
	return err
}

// wasComplete reports whether a replica has data that was complete at some time. The data of an unfinished
// initial transfer is not worth keeping.
func (v local) wasComplete() bool {
	_, recorded := v.record()
	return (recorded || mirror.LooksComplete(v.Dir)) && exists(v.replicaData().Dir) && v.replicaData().hasData()
}

// clearReplica empties a volume replica. Data that was once complete moves to the trash, and other data is deleted.
func (a *Agent) clearReplica(ctx context.Context, replica local, v api.JobVolume, reason string) error {
	data := replica.replicaData().Dir
	if replica.wasComplete() {
		_, _ = mirror.Open(replica.Dir) // finishes a commit that was interrupted, if that is possible
		if err := a.toTrash(ctx, v, reason, data, func(to string) error { return moveDir(data, to) }); err != nil {
			return err
		}
	}
	if err := mirror.Release(replica.Dir); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(data), replica.forgetRecord())
}

// dropCopy removes the replica of a volume, and any backup data that was downloaded for a restore of the volume.
func (a *Agent) dropCopy(ctx context.Context, job api.VolumeJob) error {
	v := job.Volumes[0]
	a.replicas.remove(v.Name)
	replica, ok, err := a.find(ctx, copyPrefix+v.Name)
	if err == nil && ok && !job.Purge {
		if err = replica.mayGiveUp(v.Data); err == nil {
			err = a.clearReplica(ctx, replica, v, "a volume replica that is no longer needed")
		}
	}
	if err != nil {
		return err
	}
	return errors.Join(a.Engine.RemoveVolume(ctx, copyPrefix+v.Name), a.Engine.RemoveVolume(ctx, restorePrefix+v.Name))
}

// replicaFor returns the replica that may be overwritten with the data of an incoming transfer.
func (a *Agent) replicaFor(ctx context.Context, o offer) (local, error) {
	v := api.JobVolume{Name: o.Volume, Labels: o.Labels}
	replica, err := a.createFor(ctx, copyPrefix, v.Name)
	if err == nil {
		err = replica.mayGiveUp(o.Data)
	}
	if err != nil {
		return replica, err
	}
	r, _ := replica.record()
	unknown := !r.Data.IsUnset() && (!r.Data.Related(o.Data) || o.Data.Misses(r.Data))
	cannotBeCloned := r.Data.Line != o.Data.Line && !mirror.LooksComplete(replica.Dir)
	if !o.Data.IsUnset() && (unknown || cannotBeCloned) && replica.wasComplete() {
		if err := a.clearReplica(ctx, replica, v, supersededReason); err != nil {
			return replica, err
		}
	}
	if replica.Prunable && a.checkNotInUse(ctx, replica.name) == nil {
		return a.guardReplica(ctx, replica, v)
	}
	return replica, nil
}

// guardReplica protects a replica without api.PruneGuardOption from a volume prune. The engine cannot change
// the options of a volume, so the volume is recreated. The data is kept in the trash in the meantime, in case
// the daemon is killed.
func (a *Agent) guardReplica(ctx context.Context, replica local, v api.JobVolume) (local, error) {
	r, recorded := replica.record()
	v.Labels = nil // ignore the volume's trash setting, so that the data does not expire immediately
	a.trashing.RLock()
	defer a.trashing.RUnlock()
	parked, err := a.fillTrash(ctx, v, "a volume replica whose upgrade was interrupted", replica.Dir, replica.moveDataTo)
	if err != nil {
		return replica, err
	}
	_ = a.Engine.RemoveVolume(ctx, replica.name) // if a stopped container uses the volume, it is not removed and stays unprotected
	if replica, err = a.createFor(ctx, copyPrefix, v.Name); err != nil {
		return replica, err
	}
	if err := errors.Join(moveDir(parked.Dir, replica.Dir), replica.forgetLeft()); err != nil || !recorded {
		return replica, err
	}
	return replica, replica.replicated(r)
}
