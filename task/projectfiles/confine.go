package projectfiles

import (
	"errors"
	"io/fs"
	"os"
	"path"
)

// A container can replace any entry of its copy with a symlink or a device while the daemon works on the copy. The
// functions in this file stay safe if that happens between a check and the operation.

// setOwnerAndMode changes a regular file or directory, whose type is part of mode. It uses an open file, so that
// the change cannot reach another file.
func setOwnerAndMode(root *os.Root, name string, uid, gid int, mode fs.FileMode) error {
	file, err := openAs(root, name, mode.Type())
	if err != nil {
		return err
	}
	return errors.Join(file.Chown(uid, gid), file.Chmod(mode), file.Close())
}

// makeParents creates the directory top, and the parents of name below it.
func (f *folder) makeParents(top, name string) error {
	if err := f.files.MkdirAll(top, 0o700); err != nil {
		return err
	}
	root, err := f.files.OpenRoot(top)
	if err != nil {
		return err
	}
	return errors.Join(root.MkdirAll(path.Dir(name), 0o700), root.Close())
}

// link replaces the path name below top with a hard link. It does so in one step, because a running container may be
// reading the path.
func (f *folder) link(from, top, name string) error {
	const temporary = "linking"
	if err := f.files.RemoveAll(temporary); err != nil {
		return err
	}
	if err := f.files.Link(from, temporary); err != nil {
		return err
	}
	// A rename leaves the temporary name if both names are the same file already.
	return errors.Join(f.moveBelow(temporary, top, name), f.files.RemoveAll(temporary))
}

// moveBelow renames an entry of the files directory to the path name below top. No symlink may lead out of top.
// Otherwise a container could replace another copy with a symlink, and the engine would mount the symlink's target.
func (f *folder) moveBelow(entry, top, name string) error {
	if name == "." {
		return f.files.Rename(entry, top)
	}
	root, err := f.files.OpenRoot(top)
	if err != nil {
		return err
	}
	defer root.Close()
	to, err := openAs(root, path.Dir(name), fs.ModeDir)
	if err != nil {
		return err
	}
	defer to.Close()
	from, err := f.files.Open(".")
	if err != nil {
		return err
	}
	defer from.Close()
	return renameAt(from, entry, to, path.Base(name))
}
