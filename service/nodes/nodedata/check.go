package nodedata

import (
	"context"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// measureTimeout is how long nodes may take to measure their volumes.
const measureTimeout = 5 * time.Second

// Check is like List, and also asks the nodes whether the volumes can move. It adds the data that services have written
// on the node and that the cluster does not manage. With force, a volume may move without the other data of its services.
func Check(ctx context.Context, c *control.Control, n *api.Node, force bool) ([]api.HeldData, error) {
	l := newLister(c.View(), n)
	l.willMove = map[string]bool{}
	l.answers = l.measureReplicas(ctx, c)
	obstacles := map[string]string{}
	for _, u := range l.Volumes {
		if u.Home != n.ID || u.State == api.VolumeRemoving || u.State == api.VolumeShared {
			continue
		}
		if u.IsHostPath() { // The record of a path that keeps no service on its node follows the tasks.
			l.willMove[u.Name] = len(u.Users) > 0 && len(l.hostPath(u)) == 0
			continue
		}
		var err error
		// An operation only delays the move.
		isBusy := slices.ContainsFunc(volumes.DataOf(u), func(o *volumes.Use) bool { return o.Operation != nil })
		if !isBusy || !l.Nodes.Up(n.ID) {
			err = volumeapi.CheckMove(ctx, c, api.VolumeMove{Names: []string{u.Name}, All: true, Force: force})
		}
		switch {
		case err == nil:
			l.willMove[u.Name] = true
		case errdefs.IsFailedPrecondition(err):
			obstacles[u.Name] = err.Error()
		default:
			return nil, err
		}
	}
	all := l.list(c)
	for i, held := range all {
		if held.Kind == api.HeldVolume {
			all[i].Obstacle = obstacles[held.Name]
		}
	}
	return append(all, localData(l.View(), n)...), nil
}

// measureReplicas asks all nodes for their free space, and for the sizes of the replicated volumes that the node has.
func (l *lister) measureReplicas(ctx context.Context, c *control.Control) api.VolumeAnswers {
	var names []string
	for _, u := range l.Volumes {
		if _, hasReplica := u.CopyOn(l.node.ID); hasReplica || u.Home == l.node.ID && len(u.Copies) > 0 {
			names = append(names, u.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	return c.Volumes.InspectVolumes(ctx, names, true)
}

// localData also looks at tasks that have exited, because the node may have been drained before.
func localData(v *store.View, n *api.Node) (all []api.HeldData) {
	for t := range v.Tasks.By(store.ByNode, n.ID) {
		s, exists := v.Services.Get(t.ServiceID)
		if !exists || t.Status.ContainerStatus == nil {
			continue
		}
		for _, data := range slices.Concat(volumeapi.LocalData(v, s, t.Slot), ownProjectFiles(v, s, n)) {
			held := api.HeldData{
				Kind:        api.HeldLocalData,
				Description: data + " of service " + s.Spec.Name,
				IsLastCopy:  true,
				Obstacle:    "it has no home node, so shoal does not move it: copy the files that you need",
			}
			if !slices.Contains(all, held) {
				all = append(all, held)
			}
		}
	}
	return all
}

// ownProjectFiles names the project files to which a service has written on a node that is not their home node.
func ownProjectFiles(v *store.View, s *api.Service, n *api.Node) (names []string) {
	for _, m := range api.ProjectFileMounts(&s.Spec) {
		vol, exists := v.Volumes.One(store.ByName, m.Name)
		if exists && vol.Home != n.ID && vol.IsPerNodeFor(s) && slices.Contains(n.WrittenFiles, vol.Files.Folder) {
			names = append(names, "written project files "+vol.Name)
		}
	}
	return names
}
