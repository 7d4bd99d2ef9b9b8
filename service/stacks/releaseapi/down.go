package releaseapi

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// This file lets a stack outlive "down". The last release notes which of its services were removed, and the releases stay
// for as long as the stack has data.

// BeginRemoval supersedes all deployments of a stack, and returns the removal's number among them.
func BeginRemoval(ctx context.Context, c *control.Control, stack string) (uint64, error) {
	if err := errors.Join(c.May(access.Remove, access.Services, "", stack), validStack(stack)); err != nil {
		return 0, err
	}
	return nextNumber(ctx, c, stack, func(s *api.StoredStack) { s.Winner, s.Removed = s.Last, s.Last })
}

// MarkDown notes that the named services, or else all services of a stack, are removed. It reports whether the releases
// outlive the removal. If they do, a call after the removal takes the place of Forget.
func MarkDown(ctx context.Context, c *control.Control, stack string, services []string) (isKept bool, err error) {
	if err := c.May(access.Remove, access.Services, "", stack); err != nil {
		return false, err
	}
	// Only a removal that has superseded the deployment in progress may end its release.
	change := ifIdle
	if d, isNumbered := control.DeploymentOf(ctx); isNumbered && d.Stack == stack {
		change = edit
	}
	err = change(c, stack, func(h history) error { return h.catchUp(ctx, c, anyChange) })
	if errors.Is(err, releases.ErrTooLarge) {
		return false, nil // The releases do not have what the stack runs.
	}
	if err != nil {
		return false, err
	}
	err = ifIdle(c, stack, func(h history) error {
		if h.last() == nil {
			return nil
		}
		next := h.markedDown(services)
		isKept = next.TakenDown
		return h.update(ctx, c, func(tx *store.Tx) error { return h.putMarks(tx, next) })
	})
	if err != nil || !isKept || hasServices(c.View(), stack) {
		return isKept, err
	}
	err = c.Store.Update(ctx, func(tx *store.Tx) error { return deleteDeployments(tx, stack) })
	return isKept, errors.Join(err, removeUnusedInputs(ctx, c, stack))
}

// markedDown returns the last release with the marks for removing the named services, or the whole stack if there are none.
func (h history) markedDown(names []string) *api.StoredRelease {
	next := *h.last()
	var removed []string
	for s := range h.view.Services.By(store.ByStack, h.stack) {
		if len(names) == 0 || slices.Contains(names, s.Spec.Name) {
			removed = append(removed, s.Spec.Name)
		}
	}
	next.Down = union(next.Down, removed)
	if len(names) == 0 {
		next.TakenDown = !h.view.Stack(h.stack).IsPreview() && h.hasData()
	}
	return &next
}

// markedUp returns the last release without the marks of the services that exist.
func (h history) markedUp() *api.StoredRelease {
	next := *h.last()
	next.TakenDown = next.TakenDown && !hasServices(h.view, h.stack)
	next.Down = slices.DeleteFunc(slices.Clone(next.Down), func(name string) bool {
		_, exists := h.view.Services.One(store.ByName, name)
		return exists
	})
	return &next
}

func sameMarks(a, b *api.StoredRelease) bool {
	return a.TakenDown == b.TakenDown && slices.Equal(a.Down, b.Down)
}

func (h history) putMarks(tx *store.Tx, next *api.StoredRelease) error {
	if sameMarks(h.last(), next) {
		return nil
	}
	return tx.Put(next)
}

// hasData reports whether a stack has a volume, or whether an external volume or a host path that it has written remains.
func (h history) hasData() bool {
	if stacksWithVolumes(h.view)[h.stack] {
		return true
	}
	state, err := releases.StateOf(h.view, h.last())
	if err != nil {
		return false // No deployment or rollback could use the release.
	}
	for name := range releases.WrittenData(state.Services) {
		volume, exists := h.view.Volumes.One(store.ByName, name)
		if exists && volume.State != api.VolumeRemoving && (volume.Type != api.DataHostPath || api.MayHoldData(volume.HostPath)) {
			return true
		}
	}
	return false
}

// outlivesRemoval reports whether a stack is down, and still has the data for which it keeps its releases.
func (h history) outlivesRemoval() bool { return releases.IsDown(h.view, h.stack) && h.hasData() }

// withoutDown leaves out the removals by "down". Like stopping a service, they make no release, or a rollback of the next
// deployment would remove the services again.
func (h history) withoutDown(changes []change, is *releases.State) []change {
	return slices.DeleteFunc(changes, func(c change) bool {
		return h.last() != nil && slices.Contains(h.last().Down, c.service) && is.Service(c.service) == nil
	})
}

// reviewDown corrects what "down" has left, before a deployment begins. The data may have been removed a moment ago, and
// an interrupted "down" leaves marks for services that still run.
func reviewDown(ctx context.Context, c *control.Control, stack string) error {
	return ifIdle(c, stack, func(h history) error {
		switch {
		case releases.IsDown(h.view, stack) && !h.hasData():
			return h.update(ctx, c, func(tx *store.Tx) error { return deleteAll(tx, h.all) })
		case h.last() == nil || sameMarks(h.last(), h.markedUp()):
			return nil
		}
		return h.update(ctx, c, func(tx *store.Tx) error { return h.putMarks(tx, h.markedUp()) })
	})
}

// DownServices returns the last specs of the services that "down" has removed from a stack, those of the newest release first.
func DownServices(c *control.Control, stack string) ([]swarm.ServiceSpec, error) {
	if err := c.May(access.Read, access.Services, "", stack); err != nil {
		return nil, err
	}
	specs := []swarm.ServiceSpec{}
	h := historyOf(c.View(), stack)
	if releases.IsDown(h.view, stack) && !h.hasData() {
		return specs, nil // The leader is about to delete the releases.
	}
	for _, s := range releases.DownServices(h.view, stack) {
		if len(s.RanBeside) > 0 {
			s.Spec.Labels[writers.RanBesideLabel] = strings.Join(s.RanBeside, ",")
		}
		specs = append(specs, s.Spec)
	}
	return specs, nil
}

// stacksLosingData returns the stacks that are down, if some changes have removed a volume. The volume may be external.
func stacksLosingData(v *store.View, dirty []store.Dirty) []string {
	removesVolume := func(d store.Dirty) bool {
		if d.Kind != api.KindVolume {
			return false
		}
		volume, exists := v.Volumes.Get(d.ID)
		return !exists || volume.State == api.VolumeRemoving
	}
	if !slices.ContainsFunc(dirty, removesVolume) {
		return nil
	}
	return slices.DeleteFunc(releases.Stacks(v), func(stack string) bool { return !releases.IsDown(v, stack) })
}
