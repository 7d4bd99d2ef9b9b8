package docker

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// applyVolumeOptions returns the mounts with another volume in place of each share or tmpfs that exists on this node with
// other options. The existing volume cannot be changed or removed while the old task uses it, and a rollback needs it.
func applyVolumeOptions(ctx context.Context, c *client.Client, mounts []mount.Mount) ([]mount.Mount, error) {
	mounts = slices.Clone(mounts)
	for i, m := range mounts {
		if m.Type != mount.TypeVolume || m.Source == "" || m.VolumeOptions == nil {
			continue
		}
		want := m.VolumeOptions.DriverConfig
		if want == nil || !api.IsShareOrMemory(want.Name, want.Options) {
			continue
		}
		have, err := c.VolumeInspect(ctx, m.Source)
		if err != nil && !errdefs.IsNotFound(err) {
			return nil, translateError(err)
		}
		hidesShare := want.Options["type"] == "tmpfs" && have.Options["type"] != "tmpfs"
		if api.IsShareOrMemory(have.Driver, have.Options) && !hidesShare && !maps.Equal(have.Options, want.Options) {
			mounts[i].Source = m.Source + optionsSuffix(want.Options)
		}
	}
	return mounts, nil
}

func optionsSuffix(options map[string]string) string {
	return fmt.Sprintf(".options-%.6x", sha256.Sum256(fmt.Appendf(nil, "%q", options)))
}

// removeOptionVolumes removes the volumes that applyVolumeOptions has chosen for a container that is gone. They have no data
// on the node, and the engine creates them again for the next container.
func removeOptionVolumes(ctx context.Context, c *client.Client, mounts []mount.Mount) {
	for _, m := range mounts {
		if m.VolumeOptions == nil || m.VolumeOptions.DriverConfig == nil {
			continue
		}
		if d := m.VolumeOptions.DriverConfig; api.IsShareOrMemory(d.Name, d.Options) && strings.HasSuffix(m.Source, optionsSuffix(d.Options)) {
			_ = c.VolumeRemove(ctx, m.Source, false) // The engine refuses while another container uses the volume.
		}
	}
}

// volumeWarnings returns a warning for each volume that already exists on this node with different driver
// options than a task requests. The engine silently uses the existing volume, and shoal must not delete its
// data. A mount without driver options accepts any existing volume without a warning. The exception is a
// volume of the task's own stack that has options, because it was created for an earlier version of the stack
// file.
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
			delete(have.Options, api.PruneGuardOption) // Ignore this option, because shoal set it, not the user.
		}
		if other := differingOptions(have.Options, want); len(other) > 0 {
			warnings = append(warnings, fmt.Sprintf("volume %s already exists on this node with other options (%s): "+
				"it is used unchanged; remove it on this node to apply the new options",
				m.Source, strings.Join(other, ", ")))
		}
	}
	return warnings, nil
}

// volumesInScope returns an error if a service mounts a volume of another stack that its access scope does
// not allow. The managers have already checked the volume names, but only the node knows which stack owns an
// existing volume.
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

// differingOptions returns the names of the volume options that differ between two maps. It omits the values,
// because they may contain passwords, for example for a network share.
func differingOptions(a, b map[string]string) (names []string) {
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
