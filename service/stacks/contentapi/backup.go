package contentapi

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"slices"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// In a cluster backup, the state is followed by the blobs that it refers to, as content.Store.Send writes them.

// backedUp returns the blobs of a state in the order of a backup, each once. The order must never change.
func backedUp(v *store.View) (all []api.Content) {
	type stackBlob struct {
		stack string
		blob  api.Blob
	}
	seen := map[stackBlob]bool{}
	for _, c := range referenced(v) {
		c.Blobs = slices.DeleteFunc(slices.Clone(c.Blobs), func(b api.Blob) bool {
			wasSeen := seen[stackBlob{c.Stack, b}]
			seen[stackBlob{c.Stack, b}] = true
			return wasSeen
		})
		all = append(all, c)
	}
	return all
}

// PrepareBackup implements control.ContentStore.
func (r *Replica) PrepareBackup(ctx context.Context, v *store.View) (incomplete []string) {
	for f := range v.Secrets.All() {
		if f.Content == nil {
			continue
		}
		// The fetch also protects the blobs from the collector while the backup is written.
		err := r.fetch(ctx, *f.Content)
		switch {
		case err == nil:
		case f.Retired && !isUsed(v, f):
			// No deployment brings back an old version, so it must not fail every backup until it expires.
			r.log.Warn("the backup lacks the project files of an earlier release", zap.String("secret", f.Spec.Name), zap.Error(err))
		default:
			incomplete = append(incomplete, fmt.Sprintf("%s of stack %s", f.Spec.Labels[api.ProjectPathLabel], f.Content.Stack))
		}
	}
	slices.Sort(incomplete)
	return slices.Compact(incomplete)
}

// isUsed reports whether a service's present spec has a secret. A service that a deployment has left out keeps an old version.
func isUsed(v *store.View, f *api.File) bool {
	for s := range v.Services.All() {
		if secrets, _ := api.FileIDs(s.Spec.TaskTemplate.ContainerSpec); slices.Contains(secrets, f.ID) {
			return true
		}
	}
	return false
}

// WriteBackup implements control.ContentStore.
func (r *Replica) WriteBackup(w io.Writer, v *store.View) error {
	for _, c := range backedUp(v) {
		if err := r.cfg.Blobs.Send(w, c); err != nil {
			return fmt.Errorf("project files of stack %s: %w", c.Stack, err)
		}
	}
	return nil
}

// RestoreBackup stores the blobs that follow the state in a backup. A state of an earlier release refers to none.
func RestoreBackup(blobs *content.Store, r *bufio.Reader, v *store.View) error {
	for _, c := range backedUp(v) {
		if err := blobs.Receive(r, c); err != nil {
			return fmt.Errorf("restore the project files of stack %s: %w", c.Stack, err)
		}
	}
	return nil
}

// RestoreStack stores those of the blobs that follow the state v in a backup which belong to one stack. They become
// blobs of the stack as, and are kept until a secret can refer to them.
func RestoreStack(to control.ContentStore, r *bufio.Reader, v *store.View, stack, as string) error {
	for _, c := range backedUp(v) {
		err := content.ReadStream(r, c, func(b api.Blob) error {
			if c.Stack == stack {
				return to.Put(as, b, r)
			}
			_, err := io.CopyN(io.Discard, r, b.Size)
			return err
		})
		if err != nil {
			return fmt.Errorf("read the project files of stack %s: %w", c.Stack, err)
		}
	}
	return nil
}
