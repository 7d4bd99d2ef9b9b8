package secrets

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// The data of a secret with project files is in the content store. A client uploads the parts, and sends their list as the
// secret's data. Any other data is one part, which the leader stores in the same way.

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
	if f.Content == nil { // The migration has not moved the secret yet.
		return err == nil && slices.Equal(wanted, []api.Blob{api.BlobOf(fileData(v, f))})
	}
	return err == nil && slices.Equal(wanted, f.Content.Blobs)
}

// storeContent makes the data of a secret with project files durable, and sets the secret's Content.
func storeContent(ctx context.Context, c *control.Control, f *api.File, data []byte) error {
	stack := f.Spec.Labels[api.StackLabel]
	// The transaction checks the rights too late: by then, an error has told the caller which blobs the stack has.
	if err := c.MayStoreContent(stack); err != nil {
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
