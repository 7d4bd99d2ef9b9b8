package secrets

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// The data of a secret with project files is in the content store. A client uploads the parts, and sends their list as the
// secret's data. A client of 0.4.0 sends one part as the data, which the leader stores in the same way.

func isProjectFiles(kind api.Kind, spec *swarm.ConfigSpec) bool {
	return kind == api.KindSecret && spec.Labels[api.ProjectPathLabel] != ""
}

// blobsOf returns the blobs that the data of a secret with project files stands for.
func blobsOf(data []byte) ([]api.Blob, error) {
	if api.IsBlobList(data) {
		return api.DecodeBlobList(data)
	}
	return []api.Blob{api.BlobOf(data)}, nil
}

// hasData reports whether a secret or config has the given data, in whichever form.
func hasData(v *store.View, f *api.File, data []byte) bool {
	if f.Content == nil && !(isProjectFiles(f.Of, &f.Spec) && api.IsBlobList(data)) {
		return bytes.Equal(fileData(v, f), data)
	}
	wanted, err := blobsOf(data)
	if f.Content == nil {
		return err == nil && slices.Equal(wanted, []api.Blob{api.BlobOf(fileData(v, f))})
	}
	return err == nil && slices.Equal(wanted, f.Content.Blobs)
}

// usesContentStore reports whether the data of a new secret or config belongs into the content store.
func usesContentStore(c *control.Control, f *api.File, data []byte) bool {
	return isProjectFiles(f.Of, &f.Spec) && (api.IsBlobList(data) || c.RequireContentStore() == nil)
}

// storeContent makes the data of a secret with project files durable, and sets the secret's Content.
func storeContent(ctx context.Context, c *control.Control, f *api.File, data []byte) error {
	stack := f.Spec.Labels[api.StackLabel]
	// The transaction checks the rights too late: by then, an error has told the caller which blobs the stack has.
	if err := c.MayStoreContent(stack); err != nil {
		return err
	}
	if err := c.RequireContentStore(); err != nil {
		return err
	}
	blobs, err := blobsOf(data)
	if err != nil {
		return control.Invalid("secret %s: %v", f.Spec.Name, err)
	}
	stored := api.Content{Stack: stack, Blobs: blobs}
	if !api.IsBlobList(data) && len(c.Content.Missing(stored)) > 0 {
		err = c.Content.Put(stack, blobs[0], bytes.NewReader(data))
	}
	if err == nil {
		err = c.Content.Replicate(ctx, stored)
	}
	if errors.Is(err, content.ErrLost) {
		return control.Invalid("secret %s lists project files that were not uploaded: deploy again", f.Spec.Name)
	}
	if err != nil {
		return fmt.Errorf("secret %s: %w", f.Spec.Name, err)
	}
	f.Content, f.Size, f.Pieces = &stored, int(stored.Size()), nil
	return nil
}

// putWithContent stores a secret that has Content. A manager of 0.4.0 would drop that field, so the data version rises.
func putWithContent(tx *store.Tx, f *api.File) error {
	return errors.Join(tx.RequireDataVersion(api.Version05), tx.Put(f))
}

// migrationRetry is the delay before a failed move to the content store is retried.
const migrationRetry = 10 * time.Second

// MoveProjectFiles moves the project files that release 0.4.0 has stored in the Raft state to the content store.
// It runs on the leader until ctx is canceled.
//
// A secret keeps its ID, so no service changes and no task restarts. Each secret changes its form in one transaction,
// after its data is durable, so the next leader can continue after a crash.
func MoveProjectFiles(ctx context.Context, c *control.Control) error {
	return c.Store.RunOnChange(ctx, func() (again time.Duration) {
		for f := range c.View().Secrets.All() {
			if f.Content != nil || !isProjectFiles(f.Of, &f.Spec) {
				continue
			}
			if err := moveToContentStore(ctx, c, f); err != nil && ctx.Err() == nil {
				c.Log.Warn("cannot move project files to the content store; retrying", zap.Error(err))
				return migrationRetry
			}
		}
		return 0
	}, api.KindSecret)
}

func moveToContentStore(ctx context.Context, c *control.Control, f *api.File) error {
	data, ok := f.Join(c.View().Chunks.Get)
	if !ok {
		return nil // The secret has been removed.
	}
	moved := api.Clone(f)
	if err := storeContent(ctx, c, moved, data); err != nil {
		return err
	}
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		now, ok := tx.Secrets.Get(f.ID)
		if !ok || now.Content != nil {
			return nil
		}
		next := api.Clone(now)
		next.Content, next.Pieces = moved.Content, nil
		return errors.Join(deleteChunks(tx, now), putWithContent(tx, next))
	})
}
