package releaseapi

import (
	"context"
	"errors"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

// removeUnusedInputs deletes the git flags of a removed stack, and the sources of all stacks of which nothing is left.
func removeUnusedInputs(ctx context.Context, c *control.Control, removed string) error {
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		err := variableapi.RemoveGitFlags(tx, removed)
		for _, id := range unusedSources(&tx.View) {
			err = errors.Join(err, tx.Delete(api.KindStackSources, id))
		}
		return err
	})
}

func unusedSources(v *store.View) (ids []string) {
	for o := range v.StackSources.All() {
		if !variableapi.HasRemains(v, o.Stack) && len(releases.Of(v, o.Stack)) == 0 {
			ids = append(ids, o.ID)
		}
	}
	return ids
}
