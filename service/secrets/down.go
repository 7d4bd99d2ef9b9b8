package secrets

import (
	"context"
	"maps"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// The releases of a stack outlive "down", and a rollback needs their secrets, configs and project files. So "down" turns
// these files into old versions, which are collected with the releases.

// retireIfDown turns the current version of a file into an old one if its stack is down, and reports whether it has.
func retireIfDown(tx *store.Tx, f *api.File) (bool, error) {
	stack := f.Spec.Labels[api.StackLabel]
	if f.Retired || stack == "" || !releases.IsDown(&tx.View, stack) {
		return false, nil
	}
	f = api.Clone(f)
	f.Retired = true
	return true, tx.Put(f)
}

// reuseVersion makes an old version the current one if it equals a file that is to be created, and returns its ID, or "".
// With a new ID, every "up" after "down" would be a new release. checkName fails if the name has a current version.
func reuseVersion(
	ctx context.Context, c *control.Control, kind api.Kind, spec swarm.ConfigSpec, checkName func(*store.View) error,
) (id string, err error) {
	if equalVersion(c.View(), kind, &spec) == nil {
		return "", nil
	}
	err = c.Update(ctx, func(tx *store.Tx) error {
		id = ""
		old := equalVersion(&tx.View, kind, &spec)
		if err := checkName(&tx.View); err != nil || old == nil {
			return err
		}
		id = old.ID
		return makeCurrent(tx, old)
	})
	return id, err
}

// equalVersion returns the version with the data and the labels of a spec that was current last, or nil.
func equalVersion(v *store.View, kind api.Kind, spec *swarm.ConfigSpec) (found *api.File) {
	for f := range v.Files(kind).By(store.ByVersion, spec.Name) {
		isLater := found == nil || f.Version > found.Version
		if isLater && maps.Equal(f.Spec.Labels, spec.Labels) && !newData(v, f, spec) {
			found = f
		}
	}
	return found
}
