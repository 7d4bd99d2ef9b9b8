package releaseapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// DefaultTTL is how long a preview environment stays after its last deployment.
const DefaultTTL = 7 * 24 * time.Hour

// These constants are the limits of preview environments.
const (
	maxTTL       = 90 * 24 * time.Hour
	maxPreviews  = 10 // per parent stack
	maxVolumes   = 500
	maxVolumeLen = 255
)

// BeginPreview creates a preview environment with its quota, or renews an existing preview. The client then
// deploys the preview like any other stack. A preview that is being removed is returned unchanged, and the
// client must wait for the removal to finish.
func BeginPreview(ctx context.Context, c *control.Control, req api.StackPreviewRequest) (made api.StackPreview, err error) {
	return BeginPreviewWith(ctx, c, req, func(*store.Tx, bool) error { return nil })
}

// BeginPreviewWith is BeginPreview with a further change in the same transaction, which is left out for a preview that
// is being removed.
func BeginPreviewWith(
	ctx context.Context, c *control.Control, req api.StackPreviewRequest, change func(tx *store.Tx, isNew bool) error,
) (made api.StackPreview, err error) {
	stack := api.PreviewStack(req.Of, req.Name)
	if err := validPreview(req, stack); err != nil {
		return made, err
	}
	// The lock prevents two races that store transactions do not detect: two requests that both create the
	// last preview allowed for a stack, and a service that is created with the preview's stack name at the
	// same time.
	c.References.Lock()
	defer c.References.Unlock()
	err = c.Update(ctx, func(tx *store.Tx) error {
		v := &tx.View
		if err := c.MayPreview(v, req.Of, stack); err != nil {
			return err
		}
		old, ok := v.StackPreviews.One(store.ByName, stack)
		switch {
		case !ok:
			if err := mayBecomePreview(v, req.Of, stack); err != nil {
				return err
			}
			old = &api.StackPreview{Meta: api.Meta{ID: api.NewID()}, Stack: stack, Of: req.Of, TTL: DefaultTTL}
		case old.Ending:
			made = *old
			return nil
		}
		p := api.Clone(old)
		p.HasData = p.HasData || req.WithData
		if p.HasData {
			if err := c.MayReadData(req.Of); err != nil {
				return err
			}
		}
		if len(req.Allow) > 0 && !p.HasData || slices.Contains(req.Allow, api.AllowPublic) {
			if err := c.May(access.Update, access.Services, "", req.Of); err != nil {
				return fmt.Errorf("%w; only the owner of stack %s can allow its previews more", err, req.Of)
			}
			p.Allow(req.Allow)
		}
		if !ok {
			if err := makePrivate(v, p); err != nil {
				return err
			}
		}
		p.TTL = cmp.Or(req.TTL, p.TTL)
		p.Until = c.Now().Add(p.TTL).UTC()
		p.Volumes = union(p.Volumes, req.Volumes)
		if len(p.Volumes) > maxVolumes {
			return control.Invalid(
				"preview %s has used %d volumes, and the limit is %d: use fewer volumes, or remove the preview first",
				stack,
				len(p.Volumes),
				maxVolumes,
			)
		}
		err := orchestrator.InheritQuota(tx, p)
		made = shownPreview(v, p, hasOwnProxy(v))
		return errors.Join(err, tx.Put(p), change(tx, !ok))
	})
	return made, err
}

// CheckPreview returns an error if a request for a preview environment is invalid, or the caller may not make it.
func CheckPreview(c *control.Control, req api.StackPreviewRequest) error {
	stack := api.PreviewStack(req.Of, req.Name)
	return cmp.Or(validPreview(req, stack), c.MayPreview(c.View(), req.Of, stack))
}

func validPreview(req api.StackPreviewRequest, stack string) error {
	switch {
	case !api.ValidPreviewName(req.Name):
		return control.Invalid("preview %q: %s", shorten(req.Name), api.PreviewNameRule)
	case !control.ServiceName.MatchString(req.Of):
		return control.BadName(shorten(req.Of))
	case len(stack) > control.MaxNameLen:
		return control.LongName(shorten(stack))
	case req.TTL < 0 || req.TTL > maxTTL:
		return control.Invalid("ttl %s: a preview can be kept for at most %d days after each deployment", req.TTL, maxTTL/(24*time.Hour))
	}
	for _, name := range req.Volumes {
		if !api.IsPreviewVolume(stack, name) || len(name) > maxVolumeLen {
			return control.Invalid("volume %q: the names of a preview's volumes begin with %s_, end with %s, and have up to %d characters",
				shorten(name), stack, api.PreviewVolumeSuffix, maxVolumeLen)
		}
	}
	return nil
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// mayBecomePreview returns an error if a new preview environment cannot be created under the given stack name.
func mayBecomePreview(v *store.View, of, stack string) error {
	refuse := func(format string, args ...any) error {
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(format, args...))
	}
	if p, ok := v.StackPreviews.One(store.ByName, of); ok {
		return refuse("stack %s is itself a preview: use the name of the original stack, %s", of, p.Of)
	}
	_, followsGit := v.GitStacks.One(store.ByName, stack)
	if exists(v, stack) || followsGit || hasVolumes(v, stack) || releases.IsDown(v, stack) {
		return refuse("stack %s or its volumes already exist and do not belong to a preview: choose another name, or remove the stack first", stack)
	}
	if releases.IsProtected(v, stack) {
		return refuse("stack %s is protected, so it cannot become a preview: choose another name", stack)
	}
	var others []string
	for p := range v.StackPreviews.All() {
		if p.Of == of {
			others = append(others, p.Stack)
		}
	}
	if len(others) >= maxPreviews {
		slices.Sort(others)
		return refuse("stack %s already has %d previews, which is the limit: remove one with 'shoal stack rm': %s", of, len(others), strings.Join(others, ", "))
	}
	return nil
}

// hasVolumes reports whether a stack has volumes that have a home node.
func hasVolumes(v *store.View, stack string) bool {
	for vol := range v.Volumes.All() {
		if vol.Labels[api.StackLabel] == stack && strings.HasPrefix(vol.Name, stack+"_") {
			return true
		}
	}
	return false
}

// Previews returns the preview environments that the caller is allowed to see.
func Previews(c *control.Control) []api.StackPreview {
	out := []api.StackPreview{}
	v := c.View()
	ownProxy := v.StackPreviews.Len() > 0 && hasOwnProxy(v)
	for p := range c.Visible().StackPreviews.All() {
		out = append(out, shownPreview(v, p, ownProxy))
	}
	return out
}

// EndPreview marks a preview environment for removal by the leader, and reports whether the stack is a
// preview. It does nothing for other stacks.
func EndPreview(ctx context.Context, c *control.Control, stack string) (preview bool, err error) {
	err = c.Update(ctx, func(tx *store.Tx) error {
		p, ok := tx.StackPreviews.One(store.ByName, stack)
		if preview = ok; !ok || p.Ending {
			return nil
		}
		return tx.Put(markedForRemoval(&tx.View, p, c.Now()))
	})
	return preview, err
}
