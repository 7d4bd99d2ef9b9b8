package releaseapi

import (
	"context"
	"errors"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// maxOrigin limits the total length of the fields of an origin.
const maxOrigin = 16 << 10

// Origin returns the folder that a stack was last deployed from, or the zero value if that is not known. The origin
// outlives the stack's services for as long as the stack has volumes, because another project must not get their data.
func Origin(c *control.Control, stack string) (api.Origin, error) {
	if err := c.May(access.Read, access.Services, "", stack); err != nil {
		return api.Origin{}, err
	}
	v := c.View()
	if !exists(v, stack) && !stacksWithVolumes(v)[stack] {
		return api.Origin{}, nil
	}
	return releases.Origin(v, stack), nil
}

func stacksWithVolumes(v *store.View) map[string]bool {
	stacks := map[string]bool{}
	for volume := range v.Volumes.All() {
		if volume.State != api.VolumeRemoving && volume.Type != api.DataHostPath {
			stacks[volume.Labels[api.StackLabel]] = true
		}
	}
	return stacks
}

func validOrigin(o api.Origin) error {
	if n := len(o.Host) + len(o.Dir) + len(o.Repository) + len(o.Path); n > maxOrigin {
		return control.Invalid("the origin of the deployment has %d bytes, and the limit is %d", n, maxOrigin)
	}
	return nil
}

// withFirstOrigin calls begin, which opens a release, and gives a new stack its origin. The release comes first, so that
// removeUnusedOrigins leaves that origin alone. An existing stack gets a new origin only from SetOrigin.
func withFirstOrigin(ctx context.Context, c *control.Control, stack string, origin api.Origin, begin func() error) error {
	// A new stack must not inherit the origin of a removed stack. Stacks without any origin skip this search.
	if releases.Origin(c.View(), stack) != origin {
		if err := removeUnusedOrigins(ctx, c); err != nil {
			return err
		}
	}
	if err := begin(); err != nil {
		return err
	}
	if v := c.View(); origin == (api.Origin{}) || hasServices(v, stack) || releases.Origin(v, stack) != (api.Origin{}) {
		return nil
	}
	return c.Store.Update(ctx, func(tx *store.Tx) error { return releases.PutOrigin(tx, stack, origin) })
}

// SetOrigin stores the folder of a deployment that is about to take its first step. The origin decides from which folder
// "down --volumes" works, so a deployment that is refused must not change it.
func SetOrigin(ctx context.Context, c *control.Control, stack string, origin api.Origin) error {
	if err := errors.Join(c.May(access.Update, access.Services, "", stack), validOrigin(origin)); err != nil {
		return err
	}
	if origin == (api.Origin{}) || origin == releases.Origin(c.View(), stack) {
		return nil
	}
	return c.Store.Update(ctx, func(tx *store.Tx) error { return releases.PutOrigin(tx, stack, origin) })
}

// removeUnusedOrigins deletes the origins of the stacks of which nothing is left.
func removeUnusedOrigins(ctx context.Context, c *control.Control) error {
	if len(unusedOrigins(c.View())) == 0 {
		return nil
	}
	return c.Store.Update(ctx, func(tx *store.Tx) (err error) {
		for _, origin := range unusedOrigins(&tx.View) {
			err = errors.Join(err, releases.Delete(tx, origin))
		}
		return err
	})
}

func unusedOrigins(v *store.View) (out []*api.StackOrigin) {
	orphaned := releases.OrphanedOrigins(v)
	if len(orphaned) == 0 {
		return nil
	}
	withVolumes := stacksWithVolumes(v)
	for _, origin := range orphaned {
		if !withVolumes[origin.Stack] && !exists(v, origin.Stack) {
			out = append(out, origin)
		}
	}
	return out
}
