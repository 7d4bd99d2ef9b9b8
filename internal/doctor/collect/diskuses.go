package collect

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/internal/doctor"
)

// diskUses measures what occupies the data directory and the engine's disk. node is nil outside a cluster.
func diskUses(ctx context.Context, f *doctor.Facts, node *Node) (uses doctor.DiskUses) {
	ctx, cancel := context.WithTimeout(ctx, askEngineTime)
	defer cancel()
	hasData, hasEngine := false, true
	var parts sync.WaitGroup
	if d := f.EngineDisk(); d != nil {
		parts.Go(func() { uses.Engine, hasEngine = node.DiskUses(ctx, d.FileSystem.Dir) })
		uses.SameDisk = f.Disk.Total > 0 && onSameDevice(f.Disk.Dir, d.FileSystem.Dir)
	}
	if f.Disk.Total > 0 { // Otherwise the disk has not answered, and reading it would hang, too.
		uses.Data, hasData = entrySizes(ctx, f.Disk.Dir)
	}
	parts.Wait()
	uses.Incomplete = !hasData || !hasEngine
	return uses
}

func onSameDevice(a, b string) bool {
	var first, second unix.Stat_t
	return unix.Stat(a, &first) == nil && unix.Stat(b, &second) == nil && first.Dev == second.Dev
}

// entrySizes returns the disk space of each entry of a directory, keyed by path. Like "du -x", it follows no links and
// leaves out other file systems.
func entrySizes(ctx context.Context, dir string) (sizes map[string]uint64, complete bool) {
	const blockSize = 512
	var root unix.Stat_t
	if unix.Stat(dir, &root) != nil {
		return nil, false
	}
	sizes = map[string]uint64{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		var st unix.Stat_t
		if err != nil || path == "." || unix.Lstat(filepath.Join(dir, path), &st) != nil {
			return nil // Files may disappear during the walk.
		}
		if entry.IsDir() && st.Dev != root.Dev {
			return fs.SkipDir
		}
		top, _, _ := strings.Cut(path, "/")
		sizes[filepath.Join(dir, top)] += uint64(st.Blocks) * blockSize
		return ctx.Err()
	})
	return sizes, err == nil
}
