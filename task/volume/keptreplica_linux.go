package volume

import (
	"context"
	"encoding/json"
	"errors"
	"os"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/lib/shrink"
	"github.com/shoal-cluster/shoal/task/volume/mirror"
)

// After a volume was restored or has shrunk, its replica may have the only copy of the earlier data. The receiver clones
// the replica into the trash before it commits, so that the sender only has to send the differences.

const (
	// cloneDir is next to a replica. It holds the replica's clone until the clone is complete.
	cloneDir = "shoal-clone"
	// supersededReason explains the trash entry of a replica whose data the volume does not continue.
	supersededReason = "a volume replica from before the volume got other data"
)

// keptReplica is the data of a volume replica on its way to the trash.
type keptReplica struct {
	replica local
	volume  api.JobVolume
	reason  string
	clone   *mirror.Clone
	event   *shrink.Event // nil unless the data is kept because the volume has shrunk
	// displaced lists the data of earlier events that is no longer kept once this data is in the trash.
	displaced []trashed
}

// supersededData returns the data of a replica if the offered data does not continue it, as after a restore. It returns
// nil if no data has to be kept.
func supersededData(o offer, to local) *keptReplica {
	was, _ := to.record()
	v := api.JobVolume{Name: o.Volume, Labels: o.Labels}
	if o.Data.IsUnset() || was.Data.Line == o.Data.Line || !to.wasComplete() || settingsOf(v).Trash == 0 {
		return nil
	}
	return &keptReplica{replica: to, volume: v, reason: supersededReason}
}

// cloneIfKept begins to save the data that a received transfer is about to replace. It returns nil if no data has to be
// kept. The replica stays complete, unless there is no way to clone it.
func (a *Agent) cloneIfKept(ctx context.Context, o offer, to local, replica *mirror.Replica) (kept *keptReplica, err error) {
	if replica.State().Version != "" {
		kept = supersededData(o, to)
	}
	if kept == nil {
		kept, err = a.shrinkingData(ctx, o, to, replica)
	}
	if kept == nil {
		return nil, err
	}
	kept.clone = replica.PlanClone(to.beside(cloneDir))
	if kept.clone == nil {
		return nil, a.startReplicaOver(ctx, kept)
	}
	need := uint64(kept.clone.Space() + max(replica.Growth(), 0))
	if a.spaceAt(to.Dir).checkTemporary(need, need) != nil {
		return nil, a.startReplicaOver(ctx, kept)
	}
	if err := os.Mkdir(to.beside(cloneDir), 0o700); err != nil {
		return nil, err
	}
	return kept, kept.clone.Copy(ctx)
}

// startReplicaOver moves the replica itself to the trash. It returns an error that makes the sender repeat the transfer.
func (a *Agent) startReplicaOver(ctx context.Context, kept *keptReplica) error {
	replica := kept.replica
	if err := a.trashKept(ctx, kept, func(to string) error { return moveDir(replica.replicaData().Dir, to) }); err != nil {
		return err
	}
	a.deleteDisplaced(ctx, kept)
	if err := errors.Join(mirror.Release(replica.Dir), replica.forgetRecord()); err != nil {
		return err
	}
	// The next transfer follows at once, and has to know how much space the trash can give up.
	if _, err := a.emptyTrash(ctx, func(trashed) bool { return false }); err != nil {
		return err
	}
	return errdefs.ErrUnavailable.WithMessage("the volume replica was moved to the trash, and is created again")
}

// trashClone completes the clone of a replica, and moves it to the trash. The replica must be committed next.
func (a *Agent) trashClone(ctx context.Context, kept *keptReplica) error {
	return a.trashKept(ctx, kept, func(to string) error {
		if err := kept.clone.Finish(); err != nil {
			return err
		}
		return moveDir(kept.replica.beside(cloneDir), to)
	})
}

func (a *Agent) trashKept(ctx context.Context, kept *keptReplica, move func(to string) error) error {
	return a.toTrash(ctx, kept.volume, kept.reason, kept.replica.replicaData().Dir, func(to string) error {
		if kept.event != nil {
			raw, _ := json.Marshal(kept.event) // cannot fail for numbers
			if err := atomicfile.Write(shrinkFileOf(to), raw, 0o600); err != nil {
				return err
			}
		}
		return move(to)
	})
}
