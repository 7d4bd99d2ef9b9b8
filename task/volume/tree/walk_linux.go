package tree

import (
	"context"
	"errors"
	"os"
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// workers returns how many goroutines share a job. The service needs processors, too.
func workers() int { return min(runtime.GOMAXPROCS(0), 8) }

// node is a file that a walk has found.
type node struct {
	File
	device   uint64 // of its file system: subvolumes of btrfs repeat inode numbers
	linked   bool   // it has further names
	children []node
}

// Walk lists the tree in the order of ComparePaths. It only calls stat, so the files lack
// Xattrs, Extents and the Target of symlinks: Capture adds those. A directory on which
// something is mounted is listed as empty, and a mounted file is left out. So are entries
// beyond the limits of a tree, which only Capture reports.
func (d *Dir) Walk(ctx context.Context) ([]File, error) {
	return d.walk(ctx, Limits{}, new(Warnings))
}

// walker is what the goroutines of one walk share.
type walker struct {
	*Dir
	group   *errgroup.Group
	limits  Limits
	skipped *Warnings
}

func (d *Dir) walk(ctx context.Context, limits Limits, skipped *Warnings) ([]File, error) {
	d.leave(0) // open directories may have been renamed since they were used
	var st unix.Statx_t
	if err := statx(d.fds[0], "", &st); err != nil {
		return nil, d.fail("stat", Root, err)
	}
	root := node{File: describe(Root, &st)}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(workers())
	group.Go(func() error {
		fd, err := openDir(d.fds[0], Root)
		if err != nil {
			return d.fail("open", Root, err)
		}
		w := walker{Dir: d, group: group, limits: limits, skipped: skipped}
		return w.list(ctx, fd, "", 1, &root)
	})
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return root.flatten(make([]File, 0, root.count()), map[[2]uint64]string{}), nil
}

// list fills in what is below dir, and closes fd. Idle workers take subdirectories.
// depth is the number of names in the paths of the directory's entries.
func (w *walker) list(ctx context.Context, fd int, prefix string, depth int, dir *node) error {
	f := os.NewFile(uintptr(fd), dir.Path)
	defer f.Close()
	names, err := f.Readdirnames(0)
	if err != nil && !isGone(err) {
		return w.fail("list", dir.Path, errors.Unwrap(err))
	}
	slices.Sort(names)
	dir.children = make([]node, 0, len(names)) // never grows: workers point into it
	var st unix.Statx_t
	for _, name := range names {
		path := prefix + name
		err := statx(fd, name, &st)
		isDir := st.Mode&unix.S_IFMT == unix.S_IFDIR
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case isGone(err), err == nil && isMount(&st) && !isDir:
			continue
		case err != nil:
			return w.fail("stat", path, err)
		}
		if reason := w.limits.check(path, name, depth, st.Size); reason != "" {
			w.skipped.Add(path, "is not copied: "+reason)
			continue
		}
		dir.children = append(dir.children, node{File: describe(path, &st), device: unix.Mkdev(st.Dev_major, st.Dev_minor), linked: st.Nlink > 1 && !isDir})
		if !isDir {
			continue
		}
		sub, err := openDir(fd, name)
		if isGone(err) || err == unix.EXDEV {
			continue
		} else if err != nil {
			return w.fail("open", path, err)
		}
		child := &dir.children[len(dir.children)-1]
		if descend := func() error { return w.list(ctx, sub, path+"/", depth+1, child) }; !w.group.TryGo(descend) {
			if err := descend(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (n *node) count() int {
	sum := 1
	for i := range n.children {
		sum += n.children[i].count()
	}
	return sum
}

// flatten appends n and what is below it. All names of an inode but the first become hard links.
func (n *node) flatten(files []File, first map[[2]uint64]string) []File {
	if n.linked {
		inode := [2]uint64{n.device, n.Stamp.Inode}
		if target, ok := first[inode]; ok {
			return append(files, File{Entry: Entry{Path: n.Path, Kind: Hardlink, Target: target}})
		}
		first[inode] = n.Path
	}
	files = append(files, n.File)
	for i := range n.children {
		files = n.children[i].flatten(files, first)
	}
	return files
}
