package volumeapi

import (
	"context"
	"strings"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/volumes"
)

// Remove has the data of a volume deleted, with its copies. With force, it is forgotten at once if a node
// with such data cannot be reached. Backups stay.
func Remove(ctx context.Context, c *control.Control, name string, force bool) error {
	return remove(ctx, c, name, removal{force: force, purge: true})
}

// Forget is like Remove, but the home keeps the data, as a volume of that node alone.
func Forget(ctx context.Context, c *control.Control, name string, force bool) error {
	return remove(ctx, c, name, removal{force: force, keepData: true})
}

// Discard is like Remove for a removal that no user has asked for. The data goes to the trash.
func Discard(ctx context.Context, c *control.Control, name string) error {
	return remove(ctx, c, name, removal{})
}

// removal says how a volume is removed.
type removal struct {
	force    bool
	keepData bool
	purge    bool // the data does not go to the trash
}

func remove(ctx context.Context, c *control.Control, name string, how removal) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		survey := volumes.NewSurvey(&tx.View)
		u, err := find(c, survey, name)
		switch {
		case err != nil:
			return err
		case len(u.Users) > 0:
			return refuse("volume %s is in use by service %s: remove that first, or its mount", name, strings.Join(names(u.Users), ", "))
		case u.Operation != nil && (u.Problem == "" || !how.force):
			return idle(u)
		case how.force && (u.State == api.VolumeRemoving && u.Problem != "" || u.Operation != nil):
			return tx.Delete(api.KindVolume, u.ID)
		case u.Unverified && u.State == api.VolumeLocating && u.Problem == "":
			return idle(u) // the nodes are about to say where its data is
		case !how.keepData || u.Home == "":
		case u.State == api.VolumeRemoving:
			return refuse("the data of volume %s is being deleted already", name)
		case !survey.Up(u.Home):
			return refuse("%s, so the copies of volume %s may be all that is left: fail over first, or wait for it", survey.Away(u.Home), name)
		case u.Lost != "":
			return refuse("the home of volume %s has lost the data, so its volume replicas may be all that is left: fail over first", name)
		default:
			u.Edit().Home = ""
		}
		v := u.Edit()
		v.State = api.VolumeRemoving
		// If the record is in doubt, the user may not have meant the data that the nodes have.
		v.Purge = how.purge && !v.Unverified
		if len(v.Conflict) > 0 {
			v.Data = v.Data.Next(c.Now(), conflicting(v)...)
		}
		v.Unverified, v.Conflict = false, nil
		return u.Put(tx)
	})
}

func conflicting(v *api.Volume) (all []api.DataIdentity) {
	for _, found := range v.Conflict {
		all = append(all, found.Data)
	}
	return all
}
