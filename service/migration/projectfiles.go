package migration

import (
	"bytes"
	"context"
	"fmt"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// moveProjectFiles moves the project files that release 0.4.0 has stored in the Raft state to the content store. A secret
// keeps its ID, so no service changes. It changes its form in one transaction, after its data is durable.
func moveProjectFiles(ctx context.Context, c *control.Control) error {
	v := c.Store.View()
	for f := range v.Secrets.All() {
		if f.Content != nil || f.Spec.Labels[api.ProjectPathLabel] == "" {
			continue
		}
		data, isComplete := f.Join(v.Chunks.Get)
		if !isComplete {
			continue // A damaged secret stays as it is.
		}
		if err := moveToContentStore(ctx, c, f, data); err != nil {
			return fmt.Errorf("secret %s: %w", f.Spec.Name, err)
		}
	}
	return nil
}

func moveToContentStore(ctx context.Context, c *control.Control, f *api.File, data []byte) error {
	content := api.Content{Stack: f.Spec.Labels[api.StackLabel], Blobs: []api.Blob{api.BlobOf(data)}}
	if err := c.Content.Put(content.Stack, content.Blobs[0], bytes.NewReader(data)); err != nil {
		return err
	}
	if err := c.Content.Replicate(ctx, content); err != nil {
		return err
	}
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		stored, exists := tx.Secrets.Get(f.ID)
		if !exists || stored.Content != nil {
			return nil
		}
		for _, id := range stored.Pieces {
			if err := tx.Delete(api.KindChunk, id); err != nil {
				return err
			}
		}
		moved := api.Clone(stored)
		moved.Content, moved.Pieces = &content, nil
		return tx.Put(moved)
	})
}
