package tree

import (
	"slices"

	"golang.org/x/sys/unix"
)

// detectRenames detects files in found that were probably renamed from a file in known. It returns a map from
// the new path to the known file. Inode numbers are reused, so the caller must still compare the content.
//
// Only the simplest renames are detected: a regular file without hard links is renamed within its directory,
// the old name no longer exists, and the new name did not exist before. Such renames can be applied in any
// order and can safely be repeated.
func detectRenames(known, found []File) map[string]*File {
	has := func(files []File, path string) bool {
		_, ok := slices.BinarySearchFunc(files, path, func(f File, path string) int { return ComparePaths(f.Path, path) })
		return ok
	}
	linked := LinkTargets(known)
	gone := map[uint64]*File{}
	for i := range known {
		if f := &known[i]; f.Kind == Regular && f.Stamp.Inode != 0 && len(f.Extents) > 0 && !linked[f.Path] && !has(found, f.Path) {
			gone[f.Stamp.Inode] = f
		}
	}
	former := map[string]*File{}
	for i := range found {
		f := &found[i]
		if old := gone[f.Stamp.Inode]; old != nil && f.Kind == Regular && Parent(old.Path) == Parent(f.Path) && !has(known, f.Path) {
			former[f.Path] = old
			delete(gone, f.Stamp.Inode)
		}
	}
	return former
}

// LinkTargets returns the set of paths that the hard links in files point to.
func LinkTargets(files []File) map[string]bool {
	targets := map[string]bool{}
	for i := range files {
		if files[i].Kind == Hardlink {
			targets[files[i].Target] = true
		}
	}
	return targets
}

// Rename renames a file within its directory. It does nothing if the file does not exist, so the call can
// safely be repeated.
func (d *Dir) Rename(from, to string) error {
	if Parent(from) != Parent(to) {
		return d.fail("rename", from, unix.EXDEV)
	}
	_, oldName, err := d.parent(from, false)
	if err != nil {
		return d.fail("rename", from, err)
	}
	parent, newName, err := d.parent(to, false)
	if err == nil {
		if err = unix.Renameat(parent, oldName, parent, newName); err == unix.ENOENT {
			return nil
		}
	}
	return d.fail("rename", from, err)
}
