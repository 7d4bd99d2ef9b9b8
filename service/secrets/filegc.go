package secrets

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// orphanAge is how long a data chunk may exist without its secret or config before it is removed. Writing a
// secret or config takes only seconds, and only the leader writes.
const orphanAge = 10 * time.Minute

// CollectFiles garbage-collects old versions of secrets and configs that no spec, revision or release refers
// to, and data chunks whose secret, config or release was never written. It runs on the leader until ctx is canceled.
func CollectFiles(ctx context.Context, c *control.Control) error {
	return c.Store.RunOnChange(ctx, func() (again time.Duration) {
		wait, err := collectOnce(ctx, c)
		if err != nil && ctx.Err() == nil {
			c.Log.Warn("cannot remove old versions of secrets and configs; retrying", zap.Error(err))
			return admission.CollectRetry
		}
		return wait
	}, api.KindService, api.KindRevision, api.KindSecret, api.KindConfig, api.KindChunk, api.KindRelease)
}

// collectOnce runs one garbage collection of secrets and configs. It returns the delay until the next run, or
// 0 if no run is needed until the next change.
func collectOnce(ctx context.Context, c *control.Control) (wait time.Duration, err error) {
	now := c.Now()
	if files, pieces, _ := unused(c.View(), now); len(files)+len(pieces) > 0 {
		c.References.Lock() // Take the lock, because a rollback may be about to refer to one of these versions.
		defer c.References.Unlock()
		err = c.Store.Update(ctx, func(tx *store.Tx) error {
			files, pieces, _ := unused(&tx.View, now)
			for _, f := range files {
				if err := deleteFile(tx, f); err != nil {
					return err
				}
			}
			for _, p := range pieces {
				if err := tx.Delete(api.KindChunk, p.ID); err != nil {
					return err
				}
			}
			return nil
		})
	}
	_, _, wait = unused(c.View(), now)
	return wait, err
}

// unused returns the old versions of secrets and configs and the orphaned chunks that should be removed. wait
// is the delay until chunks that are still too new should be checked again.
func unused(v *store.View, now time.Time) (files []*api.File, pieces []*api.Chunk, wait time.Duration) {
	var retired []*api.File
	for _, t := range []*store.Table[*api.File]{&v.Secrets, &v.Configs} {
		for f := range t.All() {
			if f.Retired {
				retired = append(retired, f)
			}
		}
	}
	if len(retired) > 0 {
		used := references(v)
		for _, f := range retired {
			if !used[f.ID] {
				files = append(files, f)
			}
		}
	}
	for p := range v.Chunks.All() {
		_, secret := v.Secrets.Get(p.FileID)
		_, config := v.Configs.Get(p.FileID)
		_, release := v.Releases.Get(p.FileID)
		_, deployment := v.Deployments.Get(p.FileID)
		switch age := now.Sub(p.UpdatedAt); {
		case secret || config || release || deployment:
		case age >= orphanAge:
			pieces = append(pieces, p)
		default:
			wait = orphanAge - age
		}
	}
	return files, pieces, wait
}

// references returns the IDs of all secrets and configs that a service uses now, or that it would use after a
// rollback of the service or its stack.
func references(v *store.View) map[string]bool {
	used := map[string]bool{}
	note := func(secrets, configs []string) {
		for _, id := range append(secrets, configs...) {
			used[id] = true
		}
	}
	for s := range v.Services.All() {
		note(api.FileIDs(s.Spec.TaskTemplate.ContainerSpec))
		if s.Previous != nil {
			note(api.FileIDs(s.Previous.TaskTemplate.ContainerSpec))
		}
	}
	for r := range v.Revisions.All() {
		note(api.FileIDs(r.Spec.TaskTemplate.ContainerSpec))
	}
	for id := range releases.FileIDs(v) {
		used[id] = true
	}
	return used
}
