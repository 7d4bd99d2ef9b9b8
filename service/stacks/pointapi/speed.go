package pointapi

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// This file moves the work for a point out of the time in which a deployment or a stopped service waits.

// startFirstPass has the nodes begin to read the chosen volumes. It stores nothing, because nodes drop an unused pass.
func (m *maker) startFirstPass(ctx context.Context) error {
	if len(m.chosen.volumes) == 0 {
		return nil
	}
	parts, err := m.measure(ctx)
	if err != nil {
		return err
	}
	jobs := map[string]api.VolumeJob{}
	for i, part := range parts {
		job := jobs[part.NodeID]
		job.Kind = api.JobPreparePoint
		job.PointBytes += part.Bytes
		if u := m.chosen.volumes[i]; part.Bytes > 0 && !u.IsHostPath() && !u.Settings().NoPause {
			job.Volumes = append(job.Volumes, api.JobVolume{Name: u.Name})
		}
		jobs[part.NodeID] = job
	}
	for nodeID, job := range jobs {
		if _, ok := m.c.View().Nodes.Get(nodeID); ok && len(job.Volumes) > 0 {
			_, nodeErr := runJob(ctx, m.c, nodeID, job)
			err = errors.Join(err, nodeErr)
		}
	}
	return err
}

// storeDelay returns how long a node leaves its processors to the new tasks before it compresses a point. A restart of
// the daemon loses the point until then, so small points hardly wait.
func storeDelay(bytes uint64) time.Duration {
	const perMB, longest = 5 * time.Millisecond, 10 * time.Second
	return min(time.Duration(bytes/1e6)*perMB, longest)
}

// waitsUntilStored reports whether the caller may continue only when the point is on the nodes' disks. A rollback need
// not wait, because the data that it replaces stays in the trash.
func (m *maker) waitsUntilStored() bool {
	hasNoTrash := func(u *volumes.Use) bool { return u.Settings().Trash < time.Hour }
	mayGoOn := m.request.Purpose == api.PointForUndo && !slices.ContainsFunc(m.chosen.volumes, hasNoTrash)
	return m.request.Policy == api.PointsAlways && !mayGoOn
}

// isAboutToBeReplaced reports whether the deployment has prepared other data for each chosen volume on its home node.
func (m *maker) isAboutToBeReplaced() bool {
	return m.request.Purpose == api.PointForUndo && !slices.ContainsFunc(m.chosen.volumes, func(u *volumes.Use) bool {
		op := u.Operation
		return op == nil || !op.Held || op.Restoration != m.request.Deployment || op.To != u.Home
	})
}

// dropUnfinishedPoint removes the point of a deployment whose restore is canceled, because that point may be waiting
// for the replaced data.
func dropUnfinishedPoint(ctx context.Context, c *control.Control, deployment string) error {
	if p, exists := c.View().RestorePoints.One(store.ByName, deployment); exists && p.State == api.PointStoring {
		return markForRemoval(ctx, c, p.ID)
	}
	return nil
}
