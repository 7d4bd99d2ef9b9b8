package docker

import (
	"context"
	"strings"

	"github.com/docker/docker/api/types/container"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// DiskUses returns the sizes of the things in the engine's data directory, keyed by descriptions such as
// "volume shop_data". complete is false if ctx was canceled before the engine had measured everything.
func (d *DiskMeter) DiskUses(ctx context.Context, dir string) (uses map[string]uint64, complete bool) {
	containers, err := d.conn.find(ctx)
	if err != nil {
		return nil, false
	}
	uses = map[string]uint64{}
	logs := logSizes(dir)
	for _, c := range containers {
		uses["container logs of "+describeOwner(&c)] += logs[c.ID]
	}
	measured, err := d.measureEngine(ctx)
	if err != nil {
		return uses, false
	}
	for _, c := range measured.containers {
		uses["files written by "+describeOwner(c)] += positive(c.SizeRw)
	}
	// containerd's disk has no volumes.
	if dirs, err := d.conn.DataDirs(ctx); err != nil || len(dirs) == 1 || dirs[0] == dir {
		for _, v := range measured.volumes {
			uses["volume "+v.Name] = volumeSize(v)
		}
	}
	var totals api.NodeDisk
	measured.summarize(&totals)
	if totals.Images != nil {
		uses["images"] = totals.Images.Size
	}
	if totals.BuildCache != nil {
		uses["build cache"] = totals.BuildCache.Size
	}
	return uses, totals.Images != nil && totals.BuildCache != nil && totals.Containers != nil && totals.Volumes != nil
}

// describeOwner names the service of a container, or a standalone container itself.
func describeOwner(c *container.Summary) string {
	if service := c.Labels[labelServiceName]; service != "" {
		return "service " + service
	}
	if len(c.Names) == 0 {
		return "container " + c.ID
	}
	return "container " + strings.TrimPrefix(c.Names[0], "/")
}
