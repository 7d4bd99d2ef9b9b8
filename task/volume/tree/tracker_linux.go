package tree

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/task/volume/fsevents"
)

// ErrEventsLost means that a pause was given up, because it would have had to visit all files. The next capture does that
// before its pause.
var ErrEventsLost = errors.New("the kernel has dropped events about changed files")

// rechecks is the number of writable files whose writers a capture checks without an event.
const rechecks = 8

// tracker turns the kernel's events into the paths that a pass must visit. Each path that differs from the stored files is in
// one of its sets, or has an event that was not taken yet.
type tracker struct {
	events *fsevents.Subscription
	device uint64
	stored *Catalog
	names  names

	needsScan bool    // the names and the sets may be incomplete
	due       pathSet // for the next pass
	visited   pathSet // by passes whose results are not stored yet
	writable  pathSet // open or mapped for writing, so they can change without an event
	taken     int     // the number of changes with which the last pass began
	auditFrom string  // a key of names.byPath
}

func newTracker(pool *fsevents.Pool, dir string, stored *Catalog) (_ *tracker, err error) {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return nil, err
	}
	t := &tracker{device: uint64(st.Dev), stored: stored, needsScan: true, due: pathSet{}, visited: pathSet{}}
	t.events, err = pool.Subscribe(dir, t.names.hasID)
	if err != nil {
		return nil, err
	}
	return t, nil
}

// beginCapture drops the results of earlier captures that were not stored.
func (t *tracker) beginCapture(d *Dir) error {
	maps.Copy(t.due, t.visited)
	var st unix.Stat_t
	if err := unix.Fstat(d.fds[0], &st); err != nil {
		return d.fail("stat", Root, err)
	}
	if uint64(st.Dev) != t.device {
		return d.fail("track", Root, errors.New("the directory is on another file system now"))
	}
	if err := t.events.Confirm(d.path); err != nil {
		return d.fail("track", Root, err)
	}
	// The event of a close comes just before the file loses its writer, so a few files are checked again at random.
	left := rechecks
	for path := range t.writable {
		t.checkWriters(d, path)
		left--
		if left == 0 {
			break
		}
	}
	id, err := fsevents.Identify(d.fds[0])
	if root, _ := t.names.idOf(Root); root != id {
		t.needsScan = true
	}
	return d.fail("identify", Root, err)
}

// beginPass returns the sorted paths that may have changed since the last pass. With any name of a file, it returns all its
// present and stored names.
func (t *tracker) beginPass(ctx context.Context, d *Dir, isPaused bool) (paths []string, err error) {
	events := t.events.Take()
	t.taken = events.Count()
	d.closeDirsBelow(0) // The cached open directories may have been renamed.
	switch {
	case !t.needsScan && !events.AreLost:
		err = t.apply(ctx, d, events)
	case isPaused:
		err = ErrEventsLost
	default:
		err = t.scanAll(ctx, d)
	}
	t.needsScan = err != nil
	if err != nil {
		return nil, err
	}
	maps.Copy(t.due, t.writable)
	paths = t.withHardLinks(t.due)
	maps.Copy(t.visited, t.due)
	t.due = pathSet{}
	slices.SortFunc(paths, ComparePaths)
	return paths, nil
}

// withHardLinks adds the other names of the files to a set, and returns its paths.
func (t *tracker) withHardLinks(set pathSet) []string {
	paths := slices.Collect(maps.Keys(set))
	isAdded := map[fsevents.ID]bool{}
	for i := 0; i < len(paths); i++ {
		others := t.stored.Linked(paths[i])
		if id, ok := t.names.idOf(paths[i]); ok && !isAdded[id] {
			if all := t.names.pathsOf(id); len(all) > 1 {
				isAdded[id] = true
				others = append(others, all...)
			}
		}
		for _, other := range others {
			if !set[other] {
				set[other] = true
				paths = append(paths, other)
			}
		}
	}
	return paths
}

func (t *tracker) apply(ctx context.Context, d *Dir, events fsevents.Events) error {
	var entries []string
	for e := range events.Entries {
		for _, dir := range t.names.pathsOf(e.Dir) {
			t.due[dir] = true
			entries = append(entries, join(dir, e.Name))
		}
	}
	slices.SortFunc(entries, ComparePaths)
	scanned := Root
	for _, path := range entries {
		if strings.HasPrefix(path, scanned+"/") {
			continue
		}
		// Even the same directory is scanned again. It may have had another name while a pass looked for its files.
		t.forget(path, events.Changed)
		if err := t.scanEntry(ctx, d, path); err != nil {
			return err
		}
		scanned = path
	}
	maps.Copy(events.Opened, events.Changed)
	for id := range events.Opened {
		for _, path := range t.names.pathsOf(id) {
			if events.Changed[id] {
				t.due[path] = true
			}
			t.checkWriters(d, path)
		}
	}
	return nil
}

// forget removes a path and all paths below it. It adds the files that have other names to changed.
func (t *tracker) forget(top string, changed map[fsevents.ID]bool) {
	for _, path := range append(t.names.byPath.pathsBelow(top), top) {
		id, ok := t.names.idOf(path)
		if !ok {
			continue
		}
		t.names.remove(path, id)
		delete(t.writable, path)
		t.due[path] = true
		if t.names.hasID(id) {
			changed[id] = true
		}
	}
}

// checkWriters records whether a path is open for writing. After its last writer, it is visited once more.
func (t *tracker) checkWriters(d *Dir, path string) {
	h, err := d.openHandle(path)
	if err == nil {
		defer h.close()
	}
	if err != nil || h.mayHaveWriter() {
		t.writable[path] = true
	} else if t.writable[path] {
		delete(t.writable, path)
		t.due[path] = true
	}
}

func (t *tracker) audit(count int) {
	first := t.auditFrom
	t.auditFrom = ""
	for key := range t.names.byPath.from(first) {
		if count == 0 {
			t.auditFrom = string(key)
			return
		}
		count--
		t.due[keyPath(string(key))] = true
	}
}

func join(dir, name string) string {
	if dir == Root {
		return name
	}
	return dir + "/" + name
}
