package tree

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// tracked is the state of a capture whose passes visit only the paths that may have changed.
type tracked struct {
	*tracker
	// found has the result for each path that a pass has visited. It is nil if the path does not exist.
	found map[string]*File
	// unstamped has the files that the next pass must compare again.
	unstamped pathSet
}

// passOverChanges is a pass that visits the paths that the tracker names.
func (c *capture) passOverChanges(ctx context.Context, take contentFunc) error {
	t := c.tracked
	maps.Copy(t.due, t.unstamped)
	t.unstamped = pathSet{}
	paths, err := t.beginPass(ctx, c.dir, !c.live)
	if err != nil {
		return err
	}
	c.Hashes.sync()
	firstNames := map[[2]uint64]string{}
	for _, path := range paths {
		known, wasVisited := t.found[path]
		if !wasVisited {
			known, _ = t.stored.Get(path)
		}
		f, err := c.stat(path, firstNames)
		if err != nil {
			return err
		}
		var stamp Stamp
		if f != nil {
			stamp = f.Stamp
			err = c.update(ctx, f, known, take)
		}
		switch {
		case errors.Is(err, ErrWritten) && c.live:
			f = nil
			t.due[path] = true
		case errors.Is(err, ErrWritten):
			return c.dir.fail("capture", path, err)
		case err != nil:
			return err
		case f != nil && f.Kind != Hardlink && f.Stamp == Stamp{}:
			t.unstamped[path] = true
		}
		t.found[path] = f
		c.Hashes.visited(path, stamp, t.writable[path])
	}
	return nil
}

// stat returns what a walk would list for a path, or nil. firstNames has the earlier files of the pass that have hard links.
func (c *capture) stat(entry string, firstNames map[[2]uint64]string) (*File, error) {
	id, exists := c.tracked.names.idOf(entry)
	if !exists {
		return nil, nil
	}
	var st unix.Statx_t
	if CheckPath(entry) == nil {
		parent, name, err := c.dir.parent(entry, false)
		if err == nil {
			err = statx(parent, name, &st)
		}
		if isOutside(err) {
			return nil, nil
		} else if err != nil {
			return nil, c.dir.fail("stat", entry, err)
		}
	}
	if reason := exceededLimit(entry, path.Base(entry), strings.Count(entry, "/")+1, st.Size, c.MaxName); reason != "" {
		c.skip(entry, "is not copied: "+reason)
		return nil, nil
	}
	n := nodeFromStatx(entry, &st)
	if isMount(&st) && n.Kind != Directory {
		return nil, nil
	}
	f := &n.flatten(nil, firstNames)[0]
	if f.Kind == Hardlink {
		// If one of the names has just been replaced, its event does not lead to the other name.
		if target, _ := c.tracked.names.idOf(f.Target); target != id {
			c.tracked.due[entry] = true
		}
	}
	return f, nil
}

// skip warns about an entry. Each later pass visits the entry again, so that the warning stays.
func (c *capture) skip(path, why string) {
	c.skipped.Add(path, why)
	if c.tracked != nil {
		c.tracked.due[path] = true
	}
}

// collect sets c.Known and c.files to the old and the new state of the paths that the passes have visited.
func (c *capture) collect() {
	t := c.tracked
	if t == nil {
		return
	}
	c.files = make([]File, 0, len(t.found))
	for _, path := range slices.SortedFunc(maps.Keys(t.found), ComparePaths) {
		if f := t.found[path]; f != nil {
			c.files = append(c.files, *f)
		}
		if f, _ := t.stored.Get(path); f != nil {
			c.Known = append(c.Known, *f)
		}
	}
	t.found = nil
}
