package images

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

// Executor gets images that are in no registry from other nodes. It delegates all other operations to the
// embedded task.Executor.
type Executor struct {
	task.Executor
	Fetcher *Fetcher
}

// Pull implements task.Executor. It looks for the image on this engine, then on other nodes, and then in the
// registry. If the service's image originally came from a registry, the registry is tried before other nodes,
// because the tag may have moved. A registry image that merely has the same name is not accepted, because the
// service may have been deployed with a local build that was never pushed. An image with a digest always
// comes from its registry, and one node pulls it on behalf of all nodes.
func (x Executor) Pull(ctx context.Context, a *api.Assignment, note func(string)) error {
	w, ok := wanted(a)
	if c := a.Revision.Spec.TaskTemplate.ContainerSpec; c != nil && strings.Contains(c.Image, "@") {
		return x.pullShared(ctx, a, c.Image, note)
	}
	if !ok {
		err := x.Executor.Pull(ctx, a, note)
		if errdefs.IsNotFound(err) && w.Name != "" {
			return missing(err, "check the name, or build it on any node, then deploy the service again", "")
		}
		return err
	}
	engine := x.Fetcher.cfg.Engine
	here, err := engine.Image(ctx, w.Name, w.IDs)
	if err != nil {
		return err
	}
	switch {
	case len(here.Pulled) > 0:
		return x.Executor.Pull(ctx, a, note)
	case has(here, w.IDs):
		x.Fetcher.nameSpareCopy(ctx, w, here)
		return nil
	}
	sources, err := x.Fetcher.sources(ctx, w)
	if err != nil {
		return errdefs.ErrUnavailable.WithMessage("find a node that has image " + w.Name + ": " + reason(err))
	}
	fromRegistry := slices.ContainsFunc(sources, func(s api.ImageSource) bool { return s.Registry })
	var refused error
	if fromRegistry {
		if refused = x.pull(ctx, a, w, note); refused == nil || !errdefs.IsNotFound(refused) || errdefs.IsUnauthorized(refused) {
			return refused // do not bypass a registry's authentication by getting the image from other nodes
		}
	}
	missed := x.Fetcher.Fetch(ctx, w, note)
	if missed == nil {
		// Fetch may have joined a download that was started only to keep a spare copy of the image on this
		// node, so the image may still need to be tagged with its name.
		if here, err := engine.Image(ctx, w.Name, w.IDs); err == nil {
			x.Fetcher.nameSpareCopy(ctx, w, here)
		}
		return nil
	}
	var none *noSource
	if !errors.As(missed, &none) && !errdefs.IsFailedPrecondition(missed) {
		return missed
	}
	if !fromRegistry {
		if refused = x.pull(ctx, a, w, note); refused == nil || !errdefs.IsNotFound(refused) {
			return refused
		}
	}
	if none == nil {
		return missed // this error already tells the user what to do
	}
	return missing(refused, "build it on any node, then deploy the service again", none.why)
}

// missing builds the error for an image that cannot be found. It puts the remedy before the cause, because
// the cause may be long and is truncated in task lists.
func missing(pull error, remedy, nodes string) error {
	failed, ok := errors.AsType[*task.NoImageError](pull)
	if !ok {
		return pull
	}
	why := failed.Why
	if nodes != "" {
		why = nodes + "; " + why
	}
	err := errdefs.ErrNotFound.WithMessage(fmt.Sprintf("No such image: %s: %s (%s)", failed.Image, remedy, why))
	return api.WithReason(err, api.Reason{Code: api.ReasonNoImage})
}

// pull pulls the image from its registry and checks the result. The check is needed because, if the pull
// fails, the embedded Executor accepts any local image with the same name.
func (x Executor) pull(ctx context.Context, a *api.Assignment, w Wanted, note func(string)) error {
	if err := x.Executor.Pull(ctx, a, note); err != nil {
		return err
	}
	here, err := x.Fetcher.cfg.Engine.Image(ctx, w.Name, w.IDs)
	if err != nil || has(here, w.IDs) || here.Registry && !a.Revision.Images.Built {
		return err
	}
	return task.NoImage(w.Name, "this node has a different image of that name than the service was deployed with", errdefs.ErrNotFound)
}

// wanted returns the image that a task needs. ok is false if no node had the image when the service was
// deployed. ok is also false, and w is empty, if the image name has a digest, because such an image comes
// from a registry.
func wanted(a *api.Assignment) (w Wanted, ok bool) {
	c, ids := a.Revision.Spec.TaskTemplate.ContainerSpec, a.Revision.Images.IDs
	if c == nil || strings.Contains(c.Image, "@") {
		return Wanted{}, false
	}
	return Wanted{Name: c.Image, IDs: ids}, len(ids) > 0
}

// has reports whether a node has an image with one of the given IDs.
func has(here api.NodeImage, ids []string) bool {
	return len(here.Held) > 0 || slices.Contains(ids, here.ID)
}
