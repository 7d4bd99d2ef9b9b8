package builder

import (
	"context"
	"os"
	"slices"

	"github.com/shoal-cluster/shoal/task/reclaim"
)

// pruneSteps is the number of parts in which the build cache is removed, so that the most recent records can stay.
const pruneSteps = 8

// Reclaimable returns the build contexts and the build cache as sources of disk space. engineDirs returns the directories
// of the engine's data.
func (b *Builder) Reclaimable(engineDirs func(context.Context) []string) []reclaim.Source {
	contexts := reclaim.Source{
		Name:    "build contexts",
		Class:   reclaim.Cache,
		Dirs:    func(context.Context) []string { return []string{b.cache.dir} },
		IsDue:   reclaim.IsLow,
		Free:    b.freeContexts,
		Backoff: cleanInterval,
	}
	records := reclaim.Source{
		Name:  "build cache",
		Class: reclaim.Cache,
		Dirs: func(ctx context.Context) []string {
			if len(b.history.list()) == 0 {
				return nil
			}
			return engineDirs(ctx)
		},
		IsDue:   reclaim.IsLow,
		Free:    b.freeCache,
		Backoff: cleanInterval,
	}
	return []reclaim.Source{contexts, records}
}

func (b *Builder) freeContexts(_ context.Context, dir string, isEnough func() bool) error {
	entries, err := os.ReadDir(dir)
	slices.SortFunc(entries, func(x, y os.DirEntry) int { return b.cache.lastUsed(x.Name()).Compare(b.cache.lastUsed(y.Name())) })
	for _, e := range entries {
		if e.IsDir() && !isEnough() {
			b.cache.remove(e.Name())
		}
	}
	return err
}

func (b *Builder) freeCache(ctx context.Context, _ string, isEnough func() bool) error {
	records, err := b.engine.BuildCache(ctx)
	if err != nil {
		return err
	}
	ids := planPrune(records, b.history.list(), nil, 0)
	for part := range slices.Chunk(ids, len(ids)/pruneSteps+1) {
		if isEnough() {
			break
		}
		if err := b.engine.PruneBuildCache(ctx, part); err != nil {
			return err
		}
	}
	return nil
}
