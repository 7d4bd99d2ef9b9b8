package docker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/client"

	"shoal/internal/api"
)

// volumeWarnings returns a warning for each volume that exists on this node with other
// options than a task asks for. The engine uses it as it is without an error, and shoal
// must not delete its data. Without options, a task takes any volume, except that of a
// stack, which was created for an earlier version of the stack's file.
func volumeWarnings(ctx context.Context, c *client.Client, mounts []mount.Mount) (warnings []string, err error) {
	for _, m := range mounts {
		if m.Type != mount.TypeVolume || m.Source == "" || m.VolumeOptions == nil {
			continue
		}
		stack, driver := m.VolumeOptions.Labels[api.StackLabel], m.VolumeOptions.DriverConfig
		if driver == nil && stack == "" {
			continue
		}
		have, err := c.VolumeInspect(ctx, m.Source)
		if errdefs.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, translateError(err)
		}
		var want map[string]string
		if driver != nil {
			want = driver.Options
		} else if have.Labels[api.StackLabel] != stack {
			continue
		}
		if _, sized := want[api.PruneGuardOption]; !sized && hasPruneGuard(&have) {
			delete(have.Options, api.PruneGuardOption) // shoal has set it, not the user
		}
		if other := differing(have.Options, want); len(other) > 0 {
			warnings = append(warnings, fmt.Sprintf("volume %s exists here with other options (%s): it is used as it is; remove it on this node to change that",
				m.Source, strings.Join(other, ", ")))
		}
	}
	return warnings, nil
}

// volumesInScope refuses the volumes of other stacks that a service's scope does not reach. The
// managers have checked the names, but only the node knows whose a volume is that was there before.
func volumesInScope(ctx context.Context, c *client.Client, scope *api.Scope, mounts []mount.Mount) error {
	if scope == nil {
		return nil
	}
	for _, m := range mounts {
		if m.Type != mount.TypeVolume || m.Source == "" || scope.Allows(api.UseVolume, m.Source) {
			continue
		}
		have, err := c.VolumeInspect(ctx, m.Source)
		if errdefs.IsNotFound(err) {
			continue
		}
		if err != nil {
			return translateError(err)
		}
		if stack := have.Labels[api.StackLabel]; !scope.Owns(stack) && (stack != "" || api.Ambiguous(m.Source, scope.Stack)) {
			whose := "stack " + stack
			if stack == "" {
				whose = "no stack, as it has no label " + api.StackLabel
			}
			return refuse("volume %s belongs to %s: an administrator can allow it with --allow volume:%[1]s, and deploy the service again", m.Source, whose)
		}
	}
	return nil
}

// differing returns the names of the options that differ, without values: these may be
// passwords, as of a network share.
func differing(a, b map[string]string) (names []string) {
	all := maps.Clone(a)
	if all == nil {
		all = map[string]string{}
	}
	maps.Copy(all, b)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		was, had := a[name]
		if is, has := b[name]; was != is || had != has {
			names = append(names, name)
		}
	}
	return names
}
