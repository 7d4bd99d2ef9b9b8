package releaseapi

import (
	"context"
	"errors"

	"shoal/cluster/api"
	"shoal/cluster/store"
	"shoal/service/control"
	"shoal/service/records/releases"
	"shoal/service/stacks/variableapi"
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
