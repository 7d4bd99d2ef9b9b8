package docker

import (
	"context"
	"io/fs"
	"path/filepath"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/volume"
	"github.com/docker/docker/client"

	"shoal/internal/api"
)

// hasPruneGuard reports whether a volume has the option that protects it from a prune.
func hasPruneGuard(v *volume.Volume) bool {
	return v.Options[api.PruneGuardOption] == api.PruneGuardValue
}

// measureGuardedVolumes returns the volumes that are protected from a prune, with their sizes. The engine
// leaves volumes with options out of its disk usage.
func measureGuardedVolumes(ctx context.Context, c *client.Client) ([]*volume.Volume, error) {
	all, err := c.VolumeList(ctx, volume.ListOptions{})
	if err != nil {
		return nil, err
	}
	var guarded []*volume.Volume
	byName := map[string]*volume.Volume{}
	for _, v := range all.Volumes {
		if hasPruneGuard(v) && !api.DriverKeepsData(v.Driver, v.Options) {
			v.UsageData = &volume.UsageData{Size: treeSize(ctx, v.Mountpoint), RefCount: 1}
			guarded = append(guarded, v)
			byName[v.Name] = v
		}
	}
	if len(guarded) == 0 {
		return nil, nil
	}
	unused, err := c.VolumeList(ctx, volume.ListOptions{Filters: filters.NewArgs(filters.Arg("dangling", "true"))})
	if err != nil {
		return nil, err
	}
	for _, v := range unused.Volumes {
		if g := byName[v.Name]; g != nil {
			g.UsageData.RefCount = 0
		}
	}
	return guarded, ctx.Err()
}

// treeSize adds up the sizes of the files in a directory. Files that cannot be read do not count.
func treeSize(ctx context.Context, dir string) (size int64) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return ctx.Err()
		}
		if info, err := entry.Info(); err == nil {
			size += info.Size()
		}
		return ctx.Err()
	})
	return size
}
