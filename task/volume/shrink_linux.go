package volume

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/containerd/errdefs"
	"github.com/docker/go-units"
	"go.uber.org/zap"

	"shoal/cluster/api"
	"shoal/cluster/lib/atomicfile"
	"shoal/cluster/lib/shrink"
	"shoal/task/volume/mirror"
)

// A transfer that makes a volume replica far smaller first puts the replica's data into the trash.

const (
	// cloneDir is next to a replica. It holds the replica's clone until the clone is complete.
	cloneDir = "shoal-clone"
	// shrinkFile is next to data in the trash. It has the shrink.Event for which the data is kept.
	shrinkFile = "shoal-shrink.json"
)

// largeReplica is the data of a volume replica from before the volume shrank, on its way to the trash.
type largeReplica struct {
	replica local
	volume  api.JobVolume
	event   shrink.Event
	clone   *mirror.Clone
	// displaced lists the data of earlier events that is no longer kept once this data is in the trash.
	displaced []trashed
}

// shrinkOf reports whether a received transfer makes a replica far smaller, and the volume's settings ask to keep its data.
func shrinkOf(o offer, was record, replica *mirror.Replica) (shrink.Event, bool) {
	settings, _ := api.ReadVolumeSettings(o.Labels)
	now, next := replica.Sizes()
	wasEmptied := !o.EmptiedAt.IsZero() && !o.EmptiedAt.Equal(was.EmptiedAt)
	event, hasShrunk := shrink.Between(api.DataSize(now), api.DataSize(next), wasEmptied)
	return event, hasShrunk && o.Guarded && !settings.MayShrink && settings.Trash > 0
}

// cloneIfShrinking begins to save the data that a received transfer is about to replace with far less data. It returns
// nil if no data has to be kept. The replica stays usable for a failover, unless there is no way to clone it.
func (a *Agent) cloneIfShrinking(ctx context.Context, o offer, to local, replica *mirror.Replica) (*largeReplica, error) {
	was, _ := to.record()
	event, hasShrunk := shrinkOf(o, was, replica)
	if !hasShrunk {
		return nil, nil
	}
	all, err := a.Engine.Volumes(ctx)
	if err != nil {
		return nil, err
	}
	displaced, isRoutine := compareWithTrash(trashAmong(all), o.Volume, event)
	if isRoutine && a.usedPercent(to.Dir) > diskLow {
		return nil, nil // A full disk would delete the older data first, which matters more.
	}
	large := &largeReplica{
		replica:   to,
		volume:    api.JobVolume{Name: o.Volume, Labels: o.Labels},
		event:     event,
		clone:     replica.PlanClone(to.beside(cloneDir)),
		displaced: displaced,
	}
	if large.clone == nil || uint64(large.clone.Space()) > freeSpace(to.Dir)/2 {
		return nil, a.startReplicaOver(ctx, large)
	}
	if err := os.Mkdir(to.beside(cloneDir), 0o700); err != nil {
		return nil, err
	}
	return large, large.clone.Copy(ctx)
}

// compareWithTrash returns the data in the trash that a new event of a volume displaces. isRoutine is true if the new
// event is only kept because it is the newest.
func compareWithTrash(trash []trashed, volume string, event shrink.Event) (displaced []trashed, isRoutine bool) {
	var earlier []trashed
	var events []shrink.Event
	for _, t := range trash {
		if t.Volume != volume || t.empty {
			continue
		}
		var e shrink.Event
		if raw, err := os.ReadFile(shrinkFileOf(t.dir)); err == nil && json.Unmarshal(raw, &e) == nil {
			earlier = append(earlier, t)
			events = append(events, e)
		}
	}
	kept := shrink.Select(append(events, event))
	for i, t := range earlier {
		if !kept.Keeps(i) {
			displaced = append(displaced, t)
		}
	}
	return displaced, kept.Newest != kept.Largest && kept.Newest != kept.Deepest
}

func shrinkFileOf(dir string) string { return filepath.Join(filepath.Dir(dir), shrinkFile) }

// startReplicaOver moves the replica itself to the trash. It returns an error that makes the sender repeat the transfer.
func (a *Agent) startReplicaOver(ctx context.Context, large *largeReplica) error {
	replica := large.replica
	if err := a.trashLargeReplica(ctx, large, func(to string) error { return moveDir(replica.replicaData().Dir, to) }); err != nil {
		return err
	}
	a.deleteDisplaced(ctx, large)
	if err := errors.Join(mirror.Release(replica.Dir), replica.forgetRecord()); err != nil {
		return err
	}
	return errdefs.ErrUnavailable.WithMessage("the volume replica was moved to the trash, and is created again")
}

// trashClone completes the clone of a replica, and moves it to the trash. The replica must be committed next.
func (a *Agent) trashClone(ctx context.Context, large *largeReplica) error {
	return a.trashLargeReplica(ctx, large, func(to string) error {
		if err := large.clone.Finish(); err != nil {
			return err
		}
		return moveDir(large.replica.beside(cloneDir), to)
	})
}

func (a *Agent) trashLargeReplica(ctx context.Context, large *largeReplica, move func(to string) error) error {
	after := large.event.After
	reason := fmt.Sprintf("a volume replica from before the volume shrank to %s (files: %d)",
		units.HumanSize(float64(after.Bytes)), after.Files)
	return a.toTrash(ctx, large.volume, reason, large.replica.replicaData().Dir, func(to string) error {
		raw, _ := json.Marshal(large.event) // cannot fail for numbers
		if err := atomicfile.Write(shrinkFileOf(to), raw, 0o600); err != nil {
			return err
		}
		return move(to)
	})
}

// deleteDisplaced limits the space that a volume that shrinks all the time takes in the trash.
func (a *Agent) deleteDisplaced(ctx context.Context, large *largeReplica) {
	for _, t := range large.displaced {
		// A container may be using the data. The next event or the expiry deletes it then.
		if err := a.deleteFromTrash(ctx, t); err != nil {
			a.Log.Debug("cannot delete data from the trash", zap.String("name", t.Name), zap.Error(err))
		}
	}
	a.trashChanged.Notify()
}
