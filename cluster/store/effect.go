package store

import (
	"context"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
)

type effectKey struct{}

// OnEffect returns a context with which Update calls report after each transaction that the proposer has committed,
// or may have committed. Chunks alone do not count, because they are invisible until an object refers to them.
func OnEffect(ctx context.Context, report func()) context.Context {
	return context.WithValue(ctx, effectKey{}, report)
}

// reportEffect calls the function of OnEffect, unless the result of a commit shows that it had no effect.
func reportEffect(ctx context.Context, changes []Change, result error) {
	report, ok := ctx.Value(effectKey{}).(func())
	if !ok || result != nil && !errdefs.IsUnknown(result) {
		return
	}
	if slices.ContainsFunc(changes, func(c Change) bool { return c.Kind != api.KindChunk }) {
		report()
	}
}
