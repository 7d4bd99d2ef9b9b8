package volumeapi

import (
	"context"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// Remove starts moving the data of a volume and its volume replicas to the trash. With force, the volume is
// removed from the cluster state immediately if a node with such data is unreachable. Backups are kept.
func Remove(ctx context.Context, c *control.Control, name string, force bool) error {
	return remove(ctx, c, name, removal{force: force})
}

// Forget removes a volume and its volume replicas from the cluster, like Remove, but the home node (primary)
// keeps the volume's data as an ordinary local Docker volume.
func Forget(ctx context.Context, c *control.Control, name string, force bool) error {
	return remove(ctx, c, name, removal{force: force, keepData: true})
}

// Purge is like Remove, but deletes the data permanently.
func Purge(ctx context.Context, c *control.Control, name string, force bool) error {
	return remove(ctx, c, name, removal{force: force, purge: true})
}

// removal holds the options for removing a volume.
type removal struct {
	force    bool
	keepData bool
	purge    bool // Delete the data permanently instead of moving it to the trash.
}

func remove(ctx context.Context, c *control.Control, name string, how removal) error {
	if isSetAside(c.View(), name) && !how.keepData {
		return removeSetAside(ctx, c, name, how.force)
	}
	return c.Update(ctx, func(tx *store.Tx) error {
		survey := volumes.NewSurvey(&tx.View)
		u, err := find(c, survey, name)
		switch {
		case err != nil:
			return err
		case len(u.Users) > 0:
			return refuse("volume %s is in use by service %s: remove the service or its mount first", name, strings.Join(names(u.Users), ", "))
		case u.Operation != nil && (u.Problem == "" || !how.force):
			return checkIdle(u)
		case how.force && (u.State == api.VolumeRemoving && u.Problem != "" || u.Operation != nil):
			return tx.Delete(api.KindVolume, u.ID)
		case u.Unverified && u.State == api.VolumeLocating && u.Problem == "":
			return checkIdle(u) // The nodes are about to report where the volume's data is, so the user should retry.
		case u.Home == "":
		case !how.keepData:
			if err := refuseOtherServices(&tx.View, name, survey.Nodes.Up(u.Home) && u.Lost == ""); err != nil {
				return err
			}
		case u.State == api.VolumeRemoving:
			return refuse("the data of volume %s is being deleted already", name)
		case !survey.Nodes.Up(u.Home):
			return refuse(
				"%s, so the replicas of volume %s may be the only data that is left: fail over first, or wait for the node",
				survey.Nodes.WhyUnavailable(u.Home),
				name,
			)
		case u.Lost != "":
			return refuse("the home of volume %s has lost the data, so its volume replicas may be all that is left: fail over first", name)
		default:
			u.Edit().Home = ""
		}
		v := u.Edit()
		v.State = api.VolumeRemoving
		// If the volume's record has not been verified against the nodes, the nodes may hold data that the
		// user did not mean to delete. Move the data to the trash in that case.
		v.Purge = how.purge && !v.Unverified
		if len(v.Conflict) > 0 {
			v.Data = v.Data.Next(c.Now(), conflicting(v)...)
		}
		v.Unverified, v.Conflict = false, nil
		return u.Put(tx)
	})
}

// refuseOtherServices returns an error if a service mounts a volume without following its home node, as a global
// service does. A task of that service would block the deletion on the home node, after the volume replicas are gone.
func refuseOtherServices(v *store.View, name string, mayKeepData bool) error {
	services := names(slices.Collect(v.Services.By(store.ByVolume, name)))
	if len(services) == 0 {
		return nil
	}
	slices.Sort(services)
	advice := "remove the service or its mount first"
	if mayKeepData {
		advice += ", or add --keep-data to leave the data on the home node"
	}
	return refuse("volume %s is in use by service %s: %s", name, strings.Join(services, ", "), advice)
}

func conflicting(v *api.Volume) (all []api.DataIdentity) {
	for _, found := range v.Conflict {
		all = append(all, found.Data)
	}
	return all
}
