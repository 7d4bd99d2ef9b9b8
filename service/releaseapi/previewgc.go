package releaseapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/network/networkapi"
	"shoal/service/fileapi"
	"shoal/service/releases"
	"shoal/service/serviceapi"
	"shoal/service/volumeapi"
)

const (
	// emptyFor is how long a preview without objects keeps its place. Its first deployment may be building images.
	emptyFor = time.Hour
	// removeWithin is how long the leader tries to remove what is left of a preview. Nodes may be down, and other stacks
	// may use its network.
	removeWithin = 10 * time.Minute
	// removeEvery is the wait between its first attempts, while tasks stop.
	removeEvery = time.Second
	// askNodesFor limits how long nodes can delay one attempt.
	askNodesFor = 30 * time.Second
)

// collectPreviews removes the previews whose time is over, and returns when to run again; 0 if there are none.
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
		if now.Before(p.Until) && (now.Sub(deployedAt) < emptyFor || exists(c.View(), p.Stack)) {
			return min(p.Until.Sub(now), emptyFor), nil
		}
		return removeEvery, c.Update(ctx, func(tx *store.Tx) error {
			if same, ok := tx.StackPreviews.Get(p.ID); !ok || same.Version != p.Version {
				return nil // it was renewed
			}
			return tx.Put(ending(&tx.View, p, now))
		})
	}
	if left := removeParts(ctx, c, p); left != nil {
		if tried := now.Sub(p.Until); tried < removeWithin || hasServices(c.View(), p.Stack) {
			return min(max(removeEvery, tried/10), retryAfter), nil
		}
		c.Log.Warn("parts of a preview stay; remove them by hand", zap.String("stack", p.Stack), zap.Error(left))
	}
	c.References.Lock() // no request may be about to add a service
	defer c.References.Unlock()
	return removeEvery, c.Update(ctx, func(tx *store.Tx) error {
		if hasServices(&tx.View, p.Stack) {
			return nil
		}
		return deletePreview(tx, p)
	})
}

// deletePreview deletes the record of a preview, and what the managers keep for its stack.
func deletePreview(tx *store.Tx, p *api.StackPreview) (err error) {
	// One that an administrator has set stays: the token of a stack could lift it by making that a preview.
	if q, ok := tx.Quotas.One(store.ByName, p.Stack); ok && q.Equal(p.Limits) {
		err = tx.Delete(api.KindQuota, q.ID)
	}
	// Its next commit would be deployed as it is, with the volumes and hosts of the real stack.
	if g, ok := tx.GitStacks.One(store.ByName, p.Stack); ok {
		err = errors.Join(err, tx.Delete(api.KindGitStack, g.ID))
	}
	for _, h := range slices.Collect(tx.Hooks.All()) {
		if h.Stack == p.Stack {
			err = errors.Join(err, tx.Delete(api.KindHook, h.ID))
		}
	}
	return errors.Join(err, deleteAll(tx, releases.Of(&tx.View, p.Stack)), tx.Delete(api.KindStackPreview, p.ID))
}

// ending returns a preview whose removal begins now, with the volumes that its tasks have.
func ending(v *store.View, p *api.StackPreview, now time.Time) *api.StackPreview {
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

// ownVolume reports whether a volume is a preview's by both its name and its labels. Only those are ever deleted.
func ownVolume(stack, name string, labels map[string]string) bool {
	return labels[api.StackLabel] == stack && api.IsPreviewVolume(stack, name)
}

// volumesOf returns a preview's volumes with a home.
func volumesOf(v *store.View, stack string) (out []*api.Volume) {
	for vol := range v.Volumes.All() {
		if ownVolume(stack, vol.Name, vol.Labels) {
			out = append(out, vol)
		}
	}
	return out
}

// removeParts removes the objects of a preview, and returns why some are left.
func removeParts(ctx context.Context, c *control.Control, p *api.StackPreview) (left error) {
	note := func(err error) {
		if !errdefs.IsNotFound(err) { // "stack rm" may be at work, too
			left = errors.Join(left, err)
		}
	}
	v := c.View()
	for s := range v.Services.By(store.ByStack, p.Stack) {
		note(serviceapi.Remove(ctx, c, s.ID))
	}
	for _, f := range filesOf(v, p.Stack) {
		note(fileapi.Remove(ctx, c, f.Of, f.ID))
	}
	for _, n := range networksOf(v, p.Stack) {
		note(networkapi.Remove(ctx, c, n.ID))
	}
	if hasTasks(c.View(), p.Stack) {
		return errors.Join(left, errors.New("tasks have not stopped"))
	}
	homed := volumesOf(c.View(), p.Stack)
	for _, vol := range homed {
		if vol.State != api.VolumeRemoving {
			note(volumeapi.Discard(ctx, c, vol.Name))
		}
		note(fmt.Errorf("volume %s is not deleted yet", vol.Name))
	}
	if len(homed) == 0 {
		note(deleteLocalVolumes(ctx, c, p))
	}
	return left
}

// hasTasks reports whether tasks of a stack's removed services still have containers on nodes that are up.
func hasTasks(v *store.View, stack string) bool {
	for r := range v.Revisions.All() {
		if r.Spec.Labels[api.StackLabel] != stack {
			continue
		}
		for t := range v.Tasks.By(store.ByService, r.ServiceID) {
			if n, ok := v.Nodes.Get(t.NodeID); ok && n.Status.State == swarm.NodeStateReady && !api.Terminal(t.Status.State) {
				return true
			}
		}
	}
	return false
}

// deleteLocalVolumes deletes a preview's volumes without a home, on the nodes that answer.
func deleteLocalVolumes(ctx context.Context, c *control.Control, p *api.StackPreview) (left error) {
	if len(p.Volumes) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askNodesFor)
	defer cancel()
	v := c.View()
	names := slices.DeleteFunc(slices.Clone(p.Volumes), func(name string) bool {
		_, homed := v.Volumes.One(store.ByName, name)
		_, used := v.Services.One(store.ByVolume, name)
		return homed || used // by others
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
