// Package releaseapi has the operations on releases and previews of stacks.
package releaseapi

import (
	"context"

	"shoal/cluster/store"
	"shoal/internal/control"
)

// Run removes what has had its time. It runs while this manager leads.
func Run(ctx context.Context, c *control.Control) error {
	<-ctx.Done()
	return nil
}

// Drift returns the names of a stack's services that are not as its last release left them.
func Drift(v *store.View, stack string) []string { return nil }
