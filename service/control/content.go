package control

import (
	"context"
	"io"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// ContentStore is the managers' store for project files; see contentapi.Replica.
type ContentStore interface {
	// Put verifies a blob, and stores it on this manager.
	Put(stack string, blob api.Blob, data io.Reader) error
	// Copy writes the data of a blob, which it first gets from the other managers if necessary.
	Copy(ctx context.Context, w io.Writer, stack string, blob api.Blob) error
	// Missing returns the blobs that this manager does not have, and keeps the others for another hour.
	Missing(api.Content) []api.Blob
	// Replicate returns when this manager and a majority of all managers have the blobs on disk.
	Replicate(context.Context, api.Content) error
	// PrepareBackup gets the blobs of a state from the other managers, and names the project files that are not available.
	PrepareBackup(context.Context, *store.View) (incomplete []string)
	// WriteBackup writes the blobs of a state.
	WriteBackup(io.Writer, *store.View) error
}

// MayStoreContent returns an error unless the caller may create or update the secrets of a stack.
func (c *Control) MayStoreContent(stack string) error {
	if c.rights.May(access.Update, access.Secrets, stack) {
		return nil
	}
	return c.May(access.Create, access.Secrets, "with project files", stack)
}
