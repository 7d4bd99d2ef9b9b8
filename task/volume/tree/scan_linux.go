package tree

import (
	"context"
	"errors"
	"maps"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/task/volume/fsevents"
)

// A scan tells a tracker the names and the writers of files for which it has no events: new directories, or the whole tree.

// scanAll compares the whole tree with the stored files.
func (t *tracker) scanAll(ctx context.Context, d *Dir) error {
	t.names.clear()
	t.writable = pathSet{}
	maps.Copy(t.due, t.visited)
	if err := t.scan(ctx, d, d.fds[0], Root); err != nil {
		return err
	}
	for key := range t.stored.rows.from("") {
		if _, exists := t.names.byPath.get(string(key)); !exists {
			t.due[keyPath(string(key))] = true
		}
	}
	return nil
}

// scanEntry adds a path, if it exists, and all paths below it.
func (t *tracker) scanEntry(ctx context.Context, d *Dir, entry string) error {
	if CheckPath(Parent(entry)) != nil {
		return nil
	}
	parent, name, err := d.parent(Parent(entry), false)
	if err == nil {
		parent, err = openDir(parent, name)
	}
	if isOutside(err) {
		return nil
	} else if err != nil {
		return d.fail("open", Parent(entry), err)
	}
	defer func() { _ = unix.Close(parent) }()
	return t.scan(ctx, d, parent, entry)
}

// isOutside reports whether err means that a path does not exist, or is below a mount point.
func isOutside(err error) bool { return isGone(err) || errors.Is(err, unix.EXDEV) }

// scan is like scanEntry for an entry of the open directory parent.
func (t *tracker) scan(ctx context.Context, d *Dir, parent int, entry string) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	kind, err := t.register(parent, entry)
	if err != nil && !isGone(err) {
		return d.fail("identify", entry, err)
	}
	if kind != Directory || CheckPath(entry) != nil {
		return nil
	}
	fd, err := openDir(parent, path.Base(entry))
	if isOutside(err) {
		return nil
	} else if err != nil {
		return d.fail("open", entry, err)
	}
	dir := os.NewFile(uintptr(fd), entry)
	defer func() { _ = dir.Close() }()
	children, err := dir.Readdirnames(0)
	if err != nil && !isGone(err) {
		return d.fail("list", entry, errors.Unwrap(err))
	}
	slices.Sort(children)
	for _, name := range slices.Compact(children) {
		if err := t.scan(ctx, d, fd, join(entry, name)); err != nil {
			return err
		}
	}
	return nil
}

// register adds one path. It subscribes to the file's events before it looks at the file, so that no change falls in between.
func (t *tracker) register(parent int, entry string) (Kind, error) {
	fd, err := unix.Openat(parent, path.Base(entry), unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	h := handle{fd: fd}
	defer h.close()
	id, idErr := fsevents.Identify(fd)
	t.names.add(entry, id)
	var st unix.Statx_t
	if err := statx(fd, "", &st); err != nil {
		return 0, err
	}
	if idErr != nil && !isMount(&st) {
		return 0, idErr
	}
	h.File = fileFromStatx(entry, &st)
	if stored, _ := t.stored.Get(entry); stored == nil || !stored.Stamp.Matches(h.Stamp) || t.visited[entry] {
		t.due[entry] = true
	}
	if h.mayHaveWriter() {
		t.writable[entry] = true
	}
	return h.Kind, nil
}

func (h *handle) mayHaveWriter() bool {
	if h.Kind != Regular {
		return false
	}
	fd, err := h.open(unix.O_RDONLY | unix.O_NONBLOCK)
	if err != nil {
		return true
	}
	defer func() { _ = unix.Close(fd) }()
	return !hasNoWriter(fd)
}
