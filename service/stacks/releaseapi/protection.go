package releaseapi

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// This file turns the protection of stacks on and off. Package control enforces it.

// ProtectedStacks returns the sorted names of the protected stacks that the caller may see.
func ProtectedStacks(c *control.Control) []string {
	names := []string{}
	for s := range c.View().StoredStacks.All() {
		if s.IsProtected && (c.Grant().May(access.Read, access.Services, s.Stack) || c.Grant().LogOnly) {
			names = append(names, s.Stack)
		}
	}
	slices.Sort(names)
	return names
}

// Protect protects a stack.
func Protect(ctx context.Context, c *control.Control, stack string) error {
	return setProtection(ctx, c, stack, true)
}

// Unprotect lifts the protection of a stack.
func Unprotect(ctx context.Context, c *control.Control, stack string) error {
	return setProtection(ctx, c, stack, false)
}

func setProtection(ctx context.Context, c *control.Control, stack string, isProtected bool) error {
	if err := cmp.Or(c.MayEverything(), validStack(stack)); err != nil {
		return err
	}
	return c.Update(ctx, func(tx *store.Tx) error {
		v := &tx.View
		was := releases.IsProtected(v, stack)
		if _, isFromGit := v.GitStacks.One(store.ByName, stack); !was && !isFromGit && isGone(v, stack) {
			return control.NotFound(api.KindStack, stack) // A mistyped name must not look like a success.
		}
		if was == isProtected {
			return nil
		}
		action := "unprotect"
		if isProtected {
			action = "protect"
			if err := checkProtectable(v, stack); err != nil {
				return err
			}
		}
		entry := c.Caller().Entry(action, string(api.KindStack), stack)
		entry.Stack = stack
		err := releases.EditStack(tx, stack, func(s *api.StoredStack) { s.IsProtected = isProtected })
		return errors.Join(err, audit.Record(tx, []api.AuditEntry{entry}))
	})
}

func checkProtectable(v *store.View, stack string) error {
	if s := v.Stack(stack); s.IsPreview() {
		return control.Invalid("stack %s is a preview of stack %s, and cannot be protected, because it expires", stack, s.PreviewOf)
	}
	// An older manager would not enforce the protection. The data version keeps such managers out for good.
	if v.DataVersion() < api.Version07 {
		pending := errdefs.ErrFailedPrecondition.WithMessage("the managers are still converting their data after an upgrade: try again in a moment")
		return cmp.Or(v.RequireVersion(api.Version07, "the protection of stacks"), pending)
	}
	return nil
}
