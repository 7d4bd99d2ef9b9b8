package volume

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/docker/go-units"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/shrink"
	"github.com/shoal-cluster/shoal/task/volume/mirror"
)

// A transfer that makes a volume replica far smaller first puts the replica's data into the trash.

// shrinkFile is next to data in the trash. It has the shrink.Event for which the data is kept.
const shrinkFile = "shoal-shrink.json"

// shrinkOf reports whether a received transfer makes a replica far smaller, and the volume's settings ask to keep its data.
func shrinkOf(o offer, was record, replica *mirror.Replica) (shrink.Event, bool) {
	settings, _ := api.ReadVolumeSettings(o.Labels)
	now, next := replica.Sizes()
	wasEmptied := !o.EmptiedAt.IsZero() && !o.EmptiedAt.Equal(was.EmptiedAt)
	event, hasShrunk := shrink.Between(api.DataSize(now), api.DataSize(next), wasEmptied)
	return event, hasShrunk && o.Guarded && !settings.MayShrink && settings.Trash > 0
}

// shrinkingData returns the data that a received transfer is about to replace with far less data, or nil if no data has
// to be kept.
func (a *Agent) shrinkingData(ctx context.Context, o offer, to local, replica *mirror.Replica) (*keptReplica, error) {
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
	return &keptReplica{
		replica: to,
		volume:  api.JobVolume{Name: o.Volume, Labels: o.Labels},
		reason: fmt.Sprintf("a volume replica from before the volume shrank to %s (files: %d)",
			units.HumanSize(float64(event.After.Bytes)), event.After.Files),
		event:     &event,
		displaced: displaced,
	}, nil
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

// deleteDisplaced limits the space that a volume that shrinks all the time takes in the trash.
func (a *Agent) deleteDisplaced(ctx context.Context, kept *keptReplica) {
	for _, t := range kept.displaced {
		// A container may be using the data. The next event or the expiry deletes it then.
		if err := a.deleteFromTrash(ctx, t); err != nil {
			a.Log.Debug("cannot delete data from the trash", zap.String("name", t.Name), zap.Error(err))
		}
	}
	a.trashChanged.Notify()
}
