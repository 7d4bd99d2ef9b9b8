package pointapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// retryAfter is the delay before a failed write to the store is repeated.
const retryAfter = time.Second

// Run completes the points that nodes are storing, and removes those that are no longer needed, while this manager is
// the leader.
func Run(ctx context.Context, c *control.Control) error {
	if err := awaitView(ctx, c, func(v *store.View) bool { return v.RestorePoints.Len() > 0 }); err != nil {
		return err
	}
	var workers reconcile.Workers[stateKey]
	defer workers.Wait()
	return c.Store.RunOnChange(ctx, func() time.Duration {
		v := c.View()
		workers.Retain(func(key stateKey) bool {
			p, exists := v.RestorePoints.Get(key.id)
			return exists && p.State == key.state
		})
		var err error
		for p := range v.RestorePoints.All() {
			if p.State == api.PointStoring || p.State == api.PointRemoving {
				workers.Start(ctx, stateKey{p.ID, p.State}, func(ctx context.Context) { advance(ctx, c, p) })
			}
			if p.ReadBy != "" && !isInProgress(v, p.ReadBy) {
				err = errors.Join(err, endRestore(ctx, c, p))
			}
		}
		for stack := range v.RestorePoints.Keys(store.ByStack) {
			for _, p := range surplus(v, stack) {
				err = errors.Join(err, removeIfUnchanged(ctx, c, p))
			}
		}
		if err != nil {
			c.Log.Debug("cannot update the restore points", zap.Error(err))
			return retryAfter
		}
		return 0
	}, api.KindRestorePoint, api.KindDeployment, api.KindRelease, api.KindNode, api.KindVolume)
}

// stateKey identifies the work that takes a point out of a state.
type stateKey struct {
	id    string
	state api.PointState
}

func removeIfUnchanged(ctx context.Context, c *control.Control, p *api.RestorePoint) error {
	return edit(ctx, c, p.ID, func(now *api.RestorePoint) {
		if now.Version == p.Version {
			now.State = api.PointRemoving
		}
	})
}

// endRestore drops what a deployment has prepared and not used, for example because a later one has superseded it.
func endRestore(ctx context.Context, c *control.Control, p *api.RestorePoint) error {
	restoration := volumeapi.Restoration{ID: p.ReadBy}
	if v := c.View(); hasBegun(v, p.ReadBy) && !restoration.IsCommitted(v) {
		if err := cancelRestore(ctx, c, p.ReadBy); err != nil {
			return err
		}
	}
	err := edit(ctx, c, p.ID, func(now *api.RestorePoint) {
		if now.ReadBy == p.ReadBy {
			now.ReadBy = ""
		}
	})
	if errors.Is(err, errRemoved) {
		return nil
	}
	return err
}

// advance repeats the work for a point's state until it has succeeded.
func advance(ctx context.Context, c *control.Control, p *api.RestorePoint) {
	step := complete
	if p.State == api.PointRemoving {
		step = remove
	}
	backoff := reconcile.Backoff{Min: time.Second / 4, Max: time.Minute}
	for range backoff.Attempts(ctx) {
		err := step(ctx, c, p)
		if err == nil || errors.Is(err, errRemoved) {
			return
		}
		c.Log.Debug("cannot reach a restore point", zap.String("stack", p.Stack), zap.Error(err))
	}
}

// complete waits until the nodes have stored a point, and records its backups.
func complete(ctx context.Context, c *control.Control, p *api.RestorePoint) error {
	parts := slices.Clone(p.Volumes)
	for nodeID, job := range jobsByNode(api.VolumeJob{Kind: api.JobListPoints, Point: p.ID}, p) {
		r, err := runJob(ctx, c, nodeID, job)
		if errdefs.IsUnavailable(err) || ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
		if err == nil {
			err = fillSnapshots(parts, p.ID, nodeID, r.Points)
		}
		if err != nil {
			c.Log.Warn("a restore point could not be stored", zap.String("stack", p.Stack), zap.Uint64("release", p.Release), zap.Error(err))
			return markForRemoval(ctx, c, p.ID)
		}
	}
	return edit(ctx, c, p.ID, func(now *api.RestorePoint) { now.State, now.Volumes = api.PointComplete, parts })
}

func fillSnapshots(parts []api.PointVolume, id, nodeID string, held []api.NodePoint) error {
	for i, part := range parts {
		if part.NodeID != nodeID {
			continue
		}
		j := slices.IndexFunc(held, func(n api.NodePoint) bool { return n.ID == id && n.Volume == part.Name && n.Snapshot != "" })
		if j < 0 {
			return fmt.Errorf("the node has lost the data of volume %s, probably because its daemon was restarted", part.Name)
		}
		parts[i].Snapshot = held[j].Snapshot
	}
	return nil
}

// remove removes a point from its nodes, and then its record.
func remove(ctx context.Context, c *control.Control, p *api.RestorePoint) (err error) {
	for nodeID, job := range jobsByNode(api.VolumeJob{Kind: api.JobRemovePoint, Point: p.ID}, withSpareParts(p)) {
		if _, isMember := c.View().Nodes.Get(nodeID); isMember {
			_, nodeErr := runJob(ctx, c, nodeID, job)
			err = errors.Join(err, nodeErr)
		}
	}
	if err != nil {
		return err
	}
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		if _, exists := tx.RestorePoints.Get(p.ID); !exists {
			return nil
		}
		return tx.Delete(api.KindRestorePoint, p.ID)
	})
}
