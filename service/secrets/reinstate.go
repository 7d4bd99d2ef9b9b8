package secrets

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// Reinstate makes an old version of a secret or config the current version again. Like a deployment, it
// switches the services of other stacks to that version and leaves the services of its own stack to the
// caller. It is safe to repeat.
func Reinstate(ctx context.Context, c *control.Control, kind api.Kind, id string) error {
	c.References.RLock()
	defer c.References.RUnlock()
	for more := true; more; {
		err := c.Update(ctx, func(tx *store.Tx) error {
			f, err := findFile(c.Sees(&tx.View), kind, id)
			if err != nil {
				return err
			}
			if err := makeCurrent(tx, f); err != nil {
				return err
			}
			_, more, err = move{to: f, movers: MoveOthers, now: c.Now()}.users(tx, moveBudget)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func makeCurrent(tx *store.Tx, f *api.File) error {
	if !f.Retired {
		return nil
	}
	if current, ok := tx.Files(f.Of).One(store.ByName, f.Spec.Name); ok {
		current = api.Clone(current)
		current.Retired = true
		if err := tx.Put(current); err != nil {
			return err
		}
	}
	f = api.Clone(f)
	f.Retired = false
	return tx.Put(f)
}
