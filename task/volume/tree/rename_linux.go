package tree

import (
	"slices"

	"golang.org/x/sys/unix"
)

// formerNames finds the files of a walk that probably were known under another name, and returns
// these by the new one. Inodes are reused, so the content must still be compared.
//
// Only the simplest renames count: of a regular file with one name, within its directory, from a name that
// is gone to one that is new. These can be applied in any order, and twice.
func formerNames(known, found []File) map[string]*File {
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

// LinkTargets returns the paths of the files that have further names.
func LinkTargets(files []File) map[string]bool {
	targets := map[string]bool{}
	for i := range files {
		if files[i].Kind == Hardlink {
			targets[files[i].Target] = true
		}
	}
	return targets
}

// Rename gives a file another name in its directory. It does nothing if the file does not exist,
// so it can be repeated.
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
