package docker

import (
	"context"
	"slices"
	"strings"

	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/build"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/client"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/task/builder"
)

// BuildCache implements builder.Engine.
func (bs *Builds) BuildCache(ctx context.Context) (records []builder.CacheRecord, err error) {
	err = bs.conn.do(ctx, func(c *client.Client) error {
		usage, err := measureDisk(ctx, c, types.BuildCacheObject)
		for _, r := range usage.BuildCache {
			records = append(records, cacheRecord(r))
		}
		return err
	})
	return records, err
}

func cacheRecord(r *build.CacheRecord) builder.CacheRecord {
	record := builder.CacheRecord{ID: r.ID, Parents: r.Parents, InUse: r.InUse, Created: r.CreatedAt, LastUsed: r.CreatedAt}
	//nolint:staticcheck // SA1019: Engines before API 1.42 report only this field.
	if parent := r.Parent; parent != "" {
		record.Parents = append(record.Parents, parent)
	}
	if r.LastUsedAt != nil {
		record.LastUsed = *r.LastUsedAt
	}
	if !r.Shared {
		record.Size = r.Size
	}
	return record
}

// recordsPerPrune limits the length of the filter in one request.
const recordsPerPrune = 100

// PruneBuildCache implements builder.Engine. Images keep their layers.
func (bs *Builds) PruneBuildCache(ctx context.Context, ids []string) error {
	return bs.conn.do(ctx, func(c *client.Client) error {
		for some := range slices.Chunk(ids, recordsPerPrune) {
			// The filter takes one value, which BuildKit reads as a quoted regular expression. IDs are alphanumeric.
			filter := filters.NewArgs(filters.Arg("id", `"^(`+strings.Join(some, "|")+`)$"`))
			report, err := c.BuildCachePrune(ctx, build.CachePruneOptions{All: true, Filters: filter})
			if err != nil {
				return err
			}
			bs.log.Info("pruned the build cache", zap.Int("records", len(report.CachesDeleted)), zap.Uint64("bytes", report.SpaceReclaimed))
		}
		return nil
	})
}
