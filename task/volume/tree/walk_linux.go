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

// workers returns the number of goroutines to use for parallel file operations. The number is capped to leave
// CPUs for the service that uses the volume.
func workers() int { return min(runtime.GOMAXPROCS(0), 8) }

// node is a file or directory that was found while walking a directory tree.
type node struct {
	File
	device   uint64 // device number of the file system; btrfs subvolumes reuse the same inode numbers
	linked   bool   // the file has more than one hard link
	children []node
}

func nodeFromStatx(path string, st *unix.Statx_t) node {
	f := fileFromStatx(path, st)
	return node{File: f, device: unix.Mkdev(st.Dev_major, st.Dev_minor), linked: st.Nlink > 1 && f.Kind != Directory}
}

// Walk lists all files of the directory tree, sorted by ComparePaths. It only calls stat, so the results have
// no Xattrs, no Extents and no symlink Target; Capture adds those fields. A directory that is a mount point
// is listed as empty, and a file that is a mount point is omitted. Files that exceed the limits on path
// length, depth or size are also omitted, and only Capture reports them.
func (d *Dir) Walk(ctx context.Context) ([]File, error) {
	return d.walk(ctx, 0, new(Warnings))
}

// walker holds the state shared by the goroutines that walk one directory tree.
type walker struct {
	*Dir
	group   *errgroup.Group
	maxName int
	skipped *Warnings
}

func (d *Dir) walk(ctx context.Context, maxName int, skipped *Warnings) ([]File, error) {
	d.closeDirsBelow(0) // The cached open directories may have been renamed since they were last used.
	var st unix.Statx_t
	if err := statx(d.fds[0], "", &st); err != nil {
		return nil, d.fail("stat", Root, err)
	}
	root := node{File: fileFromStatx(Root, &st)}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(workers())
	group.Go(func() error {
		fd, err := openDir(d.fds[0], Root)
		if err != nil {
			return d.fail("open", Root, err)
		}
		w := walker{Dir: d, group: group, maxName: maxName, skipped: skipped}
		return w.list(ctx, fd, "", 1, &root)
	})
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return root.flatten(make([]File, 0, root.count()), map[[2]uint64]string{}), nil
}

// list recursively adds the contents of the directory fd to dir, and closes fd. Subdirectories are handed to
// idle goroutines, if there are any. depth is the number of path components of the directory's entries.
func (w *walker) list(ctx context.Context, fd int, prefix string, depth int, dir *node) error {
	f := os.NewFile(uintptr(fd), dir.Path)
	defer f.Close()
	names, err := f.Readdirnames(0)
	if err != nil && !isGone(err) {
		return w.fail("list", dir.Path, errors.Unwrap(err))
	}
	if depth == 1 && w.only != "" {
		names = []string{w.only}
	}
	slices.Sort(names)
	// The slice must never be reallocated, because other goroutines hold pointers into it.
	dir.children = make([]node, 0, len(names))
	var st unix.Statx_t
	for _, name := range names {
		path := prefix + name
		err := statx(fd, name, &st)
		isDir := st.Mode&unix.S_IFMT == unix.S_IFDIR
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case isGone(err), err == nil && isMount(&st) && !isDir && path != w.only:
			continue
		case err != nil:
			return w.fail("stat", path, err)
		}
		if reason := exceededLimit(path, name, depth, st.Size, w.maxName); reason != "" {
			w.skipped.Add(path, "is not copied: "+reason)
			continue
		}
		dir.children = append(dir.children, nodeFromStatx(path, &st))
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

// flatten appends n and all its descendants to files. If several paths share an inode, every path after the
// first becomes a Hardlink entry.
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
