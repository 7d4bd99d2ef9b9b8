package volume

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A rollback with data saves the data that it replaces. Its services are stopped, and the restore only renames that data.
// So the node reads it in its new place, after the services have started again.

// replacementTimeout is how long a point waits for the restore, which a change of leaders can delay.
const replacementTimeout = 5 * time.Minute

// toReadAfterReplacement returns the members of a job with their sources, or nil if the volumes must be read now.
func (a *Agent) toReadAfterReplacement(ctx context.Context, job api.VolumeJob) []*backupMember {
	if !job.PointOfReplaced {
		return nil
	}
	members := membersOf(job)
	for _, m := range members {
		if m.HostPath != "" {
			return nil
		}
		v, own, err := a.source(ctx, m.JobVolume)
		// An empty volume is not renamed, and the trash of a full disk may be deleted at once.
		if err != nil || !v.hasData() || a.usedPercent(v.Dir) > diskLow {
			return nil
		}
		m.source.labels = own.snapshotLabels()
		m.job.Pause = false
	}
	return members
}

// noteReplaced tells the points that wait for a volume's data where that data is now.
func (p *points) noteReplaced(volume string, now local) {
	for _, save := range p.savesOf("", []string{volume}) {
		select {
		case save.replaced[volume] <- now:
		default: // The point belongs to an earlier replacement.
		}
	}
}

// storeReplaced answers the job, waits until the members' data was replaced, and stores the replaced data.
func (a *Agent) storeReplaced(ctx context.Context, save *pointSave, members []*backupMember, capture *groupCapture) error {
	store, err := a.openPoints(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }()
	save.captured <- preliminaryResult(members)
	timeout := time.After(replacementTimeout)
	for _, m := range members {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout:
			return fmt.Errorf("the data of volume %s was not replaced within %s", m.Name, replacementTimeout)
		case old := <-save.replaced[m.Name]:
			// The lock keeps the data from being deleted or undeleted while it is read.
			_, unlock, err := a.locks.take(ctx, old.name, false)
			if err != nil {
				return err
			}
			defer unlock()
			if !old.hasData() {
				return fmt.Errorf("the replaced data of volume %s is no longer in %s", m.Name, old.name)
			}
			m.source.dir = old.Dir
		}
	}
	save.delay(ctx, members[0].job.PointDelay)
	unlock, err := a.points.repositories.takeAll(ctx, save.volumes)
	if err != nil {
		return err
	}
	defer unlock()
	for _, m := range members {
		if m.repository, err = a.openRepository(ctx, store, m.job, m.Name, nil); err != nil {
			return err
		}
	}
	capture.attempt(ctx, members)
	for _, m := range members {
		err = errors.Join(err, m.err)
	}
	return err
}
