package fileapi

import (
	"context"
	"time"

	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/admission"
	"shoal/service/releases"
)

// orphanAge is how long a chunk may exist without its file. Writing a file takes
// seconds, and only the leader writes.
const orphanAge = 10 * time.Minute

// CollectFiles removes unused data: versions of secrets and configs that no spec, revision or
// release refers to, and chunks whose file was never written. It runs on the leader
// until ctx ends.
func CollectFiles(ctx context.Context, c *control.Control) error {
	return c.Store.RunOnChange(ctx, func() (again time.Duration) {
		wait, err := collectOnce(ctx, c)
		if err != nil && ctx.Err() == nil {
			c.Log.Warn("cannot remove old versions of secrets and configs; retrying", zap.Error(err))
			return admission.CollectRetry
		}
		return wait
	}, api.KindService, api.KindRevision, api.KindSecret, api.KindConfig, api.KindChunk)
}

// collectOnce runs once. It returns when to run again; 0 means after the next change.
func collectOnce(ctx context.Context, c *control.Control) (wait time.Duration, err error) {
	now := c.Now()
	if files, pieces, _ := unused(c.View(), now); len(files)+len(pieces) > 0 {
		c.References.Lock() // a rollback may be about to refer to one of them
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

// unused returns the files and chunks to remove, and when to check again for chunks
// that are still too young.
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
		switch age := now.Sub(p.UpdatedAt); {
		case secret || config:
		case age >= orphanAge:
			pieces = append(pieces, p)
		default:
			wait = orphanAge - age
		}
	}
	return files, pieces, wait
}

// references returns the IDs of all files that a service uses, or used in a spec that
// it or its stack may be rolled back to.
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
