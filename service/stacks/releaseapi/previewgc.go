package releaseapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

const (
	// emptyPreviewTTL is how long an empty preview environment is kept before it is removed. The preview's first
	// deployment may still be building images.
	emptyPreviewTTL = time.Hour
	// removeWithin is how long the leader keeps trying to remove the remaining objects of a preview
	// environment. Removal can fail because nodes are down or because other stacks use the preview's network.
	removeWithin = 10 * time.Minute
	// removeEvery is the interval between the first attempts to remove a preview environment, while its tasks
	// are stopping.
	removeEvery = time.Second
	// nodeRequestTimeout is the timeout for the requests to nodes during one attempt to remove a preview environment.
	nodeRequestTimeout = 30 * time.Second
)

// collectPreviews removes expired preview environments. It returns the delay until it should run again, or 0
// if there are no previews.
func collectPreviews(ctx context.Context, c *control.Control) (again time.Duration) {
	for p := range c.View().StackPreviews.All() {
		wait, err := collectPreview(ctx, c, p)
		if err != nil && ctx.Err() == nil {
			c.Log.Warn("cannot remove a preview; retrying", zap.String("stack", p.Stack), zap.Error(err))
			wait = retryAfter
		}
		if wait > 0 && (again == 0 || wait < again) {
			again = wait
		}
	}
	return again
}

func collectPreview(ctx context.Context, c *control.Control, p *api.StackPreview) (again time.Duration, err error) {
	now := c.Now()
	if !p.Ending {
		deployedAt := p.Until.Add(-p.TTL)
		if now.Before(p.Until) && (now.Sub(deployedAt) < emptyPreviewTTL || exists(c.View(), p.Stack)) {
			return min(p.Until.Sub(now), emptyPreviewTTL), nil
		}
		return removeEvery, c.Update(ctx, func(tx *store.Tx) error {
			if same, ok := tx.StackPreviews.Get(p.ID); !ok || same.Version != p.Version {
				return nil // the preview environment was renewed in the meantime
			}
			return tx.Put(markedForRemoval(&tx.View, p, now))
		})
	}
	if left := removeParts(ctx, c, p); left != nil {
		if tried := now.Sub(p.Until); tried < removeWithin || hasServices(c.View(), p.Stack) {
			return min(max(removeEvery, tried/10), retryAfter), nil
		}
		c.Log.Warn("some objects of a preview could not be removed; remove them manually", zap.String("stack", p.Stack), zap.Error(left))
	}
	c.References.Lock() // prevents concurrent requests from adding a service to the preview environment
	defer c.References.Unlock()
	return removeEvery, c.Update(ctx, func(tx *store.Tx) error {
		if hasServices(&tx.View, p.Stack) {
			return nil
		}
		return deletePreview(tx, p)
	})
}

// deletePreview deletes the record of a preview environment, together with the data that the managers store
// for the preview's stack.
func deletePreview(tx *store.Tx, p *api.StackPreview) (err error) {
	// A quota that an administrator has set is not deleted. Otherwise the holder of a stack's token could get
	// rid of the quota by turning the stack into a preview environment.
	if q, ok := tx.Quotas.One(store.ByName, p.Stack); ok && q.Equal(p.Limits) {
		err = tx.Delete(api.KindQuota, q.ID)
	}
	err = errors.Join(err, control.DeleteWithPreview(tx, p.Stack))
	return errors.Join(err, deleteAll(tx, releases.Of(&tx.View, p.Stack)), tx.Delete(api.KindStackPreview, p.ID))
}

// markedForRemoval returns a copy of a preview environment that is marked as being removed from now on. The copy also
// lists the volumes that the preview's tasks mount.
func markedForRemoval(v *store.View, p *api.StackPreview, now time.Time) *api.StackPreview {
	p = api.Clone(p)
	p.Ending, p.Until = true, now.UTC()
	var names []string
	for s := range v.Services.By(store.ByStack, p.Stack) {
		for t := range v.Tasks.By(store.ByService, s.ID) {
			for _, m := range api.VolumeMounts(s.ID, &s.Spec, t.Slot) {
				if ownVolume(p.Stack, m.Name, m.Labels) && len(m.Name) <= maxVolumeLen {
					names = append(names, m.Name)
				}
			}
		}
	}
	names = union(names, nil)
	p.Volumes = union(p.Volumes, names[:min(len(names), maxVolumes)])
	return p
}

// ownVolume reports whether both the name and the labels of a volume show that it belongs to a preview
// environment. Only such volumes are deleted with the preview.
func ownVolume(stack, name string, labels map[string]string) bool {
	return labels[api.StackLabel] == stack && api.IsPreviewVolume(stack, name)
}

// volumesOf returns the volumes of a preview environment that have a home node.
func volumesOf(v *store.View, p *api.StackPreview) (out []*api.Volume) {
	for vol := range v.Volumes.All() {
		files := api.ProjectMount{Source: vol.Labels[api.ProjectPathLabel], Preview: p.ID}
		if ownVolume(p.Stack, vol.Name, vol.Labels) || vol.Files.Folder == api.ProjectFolder(p.Stack, "", files) {
			out = append(out, vol)
		}
	}
	return out
}

// removeParts removes the services, secrets, configs, networks and volumes of a preview environment. The
// returned error explains why some objects remain.
func removeParts(ctx context.Context, c *control.Control, p *api.StackPreview) (left error) {
	note := func(err error) {
		if !errdefs.IsNotFound(err) { // a concurrent "stack rm" may have removed the object already
			left = errors.Join(left, err)
		}
	}
	hasTasks, left := RemoveObjects(ctx, c, p.Stack)
	if hasTasks {
		return left
	}
	homed := volumesOf(c.View(), p)
	for _, vol := range homed {
		if vol.State != api.VolumeRemoving {
			note(volumeapi.Remove(ctx, c, vol.Name, false))
		}
		note(fmt.Errorf("volume %s is not deleted yet", vol.Name))
	}
	if len(homed) == 0 {
		note(deleteLocalVolumes(ctx, c, p))
	}
	return left
}

// deleteLocalVolumes deletes the volumes of a preview environment that have no home node, on all nodes that respond.
func deleteLocalVolumes(ctx context.Context, c *control.Control, p *api.StackPreview) (left error) {
	if len(p.Volumes) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, nodeRequestTimeout)
	defer cancel()
	v := c.View()
	names := slices.DeleteFunc(slices.Clone(p.Volumes), func(name string) bool {
		_, homed := v.Volumes.One(store.ByName, name)
		_, used := v.Services.One(store.ByVolume, name)
		return homed || used // keep volumes that other stacks or services use
	})
	for nodeID, found := range c.Volumes.InspectVolumes(ctx, names, false) {
		for name, facts := range found.Volumes {
			if !facts.Exists || facts.Driver != "" || !ownVolume(p.Stack, name, facts.Labels) {
				continue
			}
			job := api.VolumeJob{Kind: api.JobDelete, Volumes: []api.JobVolume{{Name: name, Labels: facts.Labels}}, Reason: "the volume was removed with its preview"}
			if _, err := c.Volumes.RunVolumeJob(ctx, nodeID, job, func(uint64) {}); err != nil {
				left = errors.Join(left, fmt.Errorf("node %s: %w", control.NodeName(v, nodeID), err))
			}
		}
	}
	return left
}
