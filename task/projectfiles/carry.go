package projectfiles

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
)

// stamp identifies a file and the state of its content.
type stamp struct {
	Inode      uint64
	Size, Time int64
}

func stampOf(info fs.FileInfo) stamp {
	inode, _, _ := statOf(info)
	return stamp{Inode: inode, Size: info.Size(), Time: info.ModTime().UnixNano()}
}

// scanned is a file, directory or symlink of a copy.
type scanned struct {
	name string
	info fs.FileInfo
	// was is the zero value if the project has no such path.
	was original
	// written is true if a container has created the entry, or has changed its content.
	written bool
}

// scan visits the entries of a copy, directories first. Containers may change the copy in the meantime.
func (f *folder) scan(version string, visit func(scanned) error) error {
	if f.state.Unwritten {
		return nil
	}
	originals, err := f.manifest(version)
	if err != nil {
		return err
	}
	var walk func(name string) error
	walk = func(name string) error {
		if f.mounted[path.Join(version, name)] {
			return nil
		}
		e, err := f.look(version, originals, name)
		if err != nil {
			return ignoreMissing(err)
		}
		if e.info.Mode().Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 {
			return nil // Sockets, pipes and devices hold no data.
		}
		if err := visit(e); err != nil || !e.info.IsDir() {
			return err
		}
		dir, err := openAs(f.files, path.Join(version, name), fs.ModeDir)
		if err != nil {
			return ignoreMissing(err)
		}
		children, err := dir.Readdirnames(0)
		if err := errors.Join(ignoreMissing(err), dir.Close()); err != nil {
			return err
		}
		slices.Sort(children)
		for _, child := range children {
			if err := walk(path.Join(name, child)); err != nil {
				return err
			}
		}
		return nil
	}
	return walk(".")
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// look compares one entry of a copy with the project's.
func (f *folder) look(version string, originals manifest, name string) (scanned, error) {
	file := path.Join(version, name)
	info, err := f.files.Lstat(file)
	if err != nil {
		return scanned{}, err
	}
	was, known := originals[name]
	e := scanned{name: name, info: info, was: was}
	switch {
	case !known:
		isMountpoint := f.state.Copies[version].Mountpoints[name] && (info.IsDir() || info.Size() == 0)
		e.written = !isMountpoint
	case info.Mode().Type() != was.Mode.Type():
		e.written = true
	case info.IsDir():
	case !info.Mode().IsRegular():
		target, err := f.files.Readlink(file)
		e.written = err != nil || target != was.Content
	case info.Size() != was.Size:
		e.written = true
	case info.ModTime().UnixNano() != was.Time:
		e.written = f.hash(file, was.Size) != was.Content
	}
	return e, nil
}

// hash returns "" for a file that cannot be read, so that the file counts as written and is kept.
func (f *folder) hash(name string, size int64) string {
	file, err := openAs(f.files, name, 0)
	if err != nil {
		return ""
	}
	defer file.Close()
	hash := sha256.New()
	if _, err := io.CopyN(hash, file, size); err != nil {
		return ""
	}
	return hex.EncodeToString(hash.Sum(nil))
}

// origin returns the content of the project's file on which a written file is based.
func (f *folder) origin(version string, e scanned) string {
	if origin, carried := f.state.Copies[version].Origins[e.name]; carried {
		return origin
	}
	return e.was.Content
}

// hidden returns the files of a version that differ from those on which containers have based their written files.
func (f *folder) hidden(version string) (names []string, err error) {
	if f.state.Copies[f.state.Current] == nil {
		return nil, nil
	}
	originals, err := f.manifest(version)
	if err != nil {
		return nil, err
	}
	err = f.scan(f.state.Current, func(e scanned) error {
		next := originals[e.name].Content
		if e.written && !e.info.IsDir() && next != "" && next != f.origin(f.state.Current, e) {
			names = append(names, e.name)
		}
		return nil
	})
	return names, err
}

// carrier gives one copy what containers have written to another copy. It makes hard links: they take no time and no
// space, and a container of the old version that still writes to an open file loses nothing.
type carrier struct {
	*folder
	from, to  string
	originals manifest // the manifest of the receiving copy
	// blocked has the directories for which the receiving copy has a file or symlink.
	blocked map[string]bool
}

func (f *folder) carry(from, to string) error {
	originals, err := f.manifest(to)
	if err != nil {
		return err
	}
	c := carrier{folder: f, from: from, to: to, originals: originals, blocked: map[string]bool{}}
	err = f.scan(from, func(e scanned) error {
		if c.crossesBarrier() && (!e.written || e.info.IsDir()) {
			return nil
		}
		if !e.written {
			return ignoreMissing(c.carryOwnerAndMode(e))
		}
		return ignoreMissing(c.carryEntry(e))
	})
	if err != nil {
		return fmt.Errorf("keep the files that containers wrote: %w", err)
	}
	return nil
}

// crossesBarrier reports whether the receiving copy must not get anything from the other copy.
func (c carrier) crossesBarrier() bool {
	barrier := c.state.Copies[c.to].Barrier
	return barrier != "" && barrier != c.state.Copies[c.from].Barrier
}

// carryOwnerAndMode repeats a container's chown or chmod of a project file, unless the project has changed these, too.
func (c carrier) carryOwnerAndMode(e scanned) error {
	next, known := c.originals[e.name]
	_, uid, gid := statOf(e.info)
	unchanged := uid == e.was.UID && gid == e.was.GID && e.info.Mode().Perm() == e.was.Mode.Perm()
	if unchanged || !known || next.Mode != e.was.Mode || e.info.Mode()&fs.ModeSymlink != 0 {
		return nil
	}
	to := path.Join(c.to, e.name)
	if info, err := c.files.Lstat(to); err != nil || info.Mode().Type() != next.Mode.Type() {
		return nil
	}
	return setOwnerAndMode(c.files, to, uid, gid, next.Mode.Type()|e.info.Mode().Perm())
}

func (c carrier) carryEntry(e scanned) error {
	if e.info.IsDir() {
		_, err := c.makeDir(e.name)
		return err
	}
	source, target := c.state.Copies[c.from], c.state.Copies[c.to]
	now := stampOf(e.info)
	// A file that the receiving copy has had is not carried again. If the file is gone there, a container deleted it.
	if target.Exchanged[e.name].Inode == now.Inode || c.from != c.state.Current && source.Exchanged[e.name].Inode == now.Inode {
		return nil
	}
	free, err := c.isFree(e)
	if err != nil {
		return err
	}
	top, name := c.to, e.name
	if !free {
		// With the inode in the name, one conflicting file never replaces another.
		top = path.Join(conflictsDir, fmt.Sprintf("%s-%d", c.from, now.Inode))
		name = path.Join("content", e.name)
		if err := c.makeParents(top, name); err != nil {
			return err
		}
	}
	if err := c.link(path.Join(c.from, e.name), top, name); err != nil {
		return err
	}
	put(&source.Exchanged, e.name, now)
	if free {
		put(&target.Exchanged, e.name, now)
		put(&target.Origins, e.name, c.origin(c.from, e))
	}
	return nil
}

// isFree reports whether a written file can take its place in the receiving copy without replacing other written data.
func (c carrier) isFree(e scanned) (bool, error) {
	if c.crossesBarrier() {
		return false, nil
	}
	if e.name != "." {
		if ok, err := c.makeDir(path.Dir(e.name)); !ok {
			return false, err
		}
	}
	there, err := c.look(c.to, c.originals, e.name)
	switch {
	case err != nil:
		return true, ignoreMissing(err)
	case there.info.IsDir():
		return false, nil
	case !there.written || os.SameFile(there.info, e.info):
		return true, nil
	}
	// The file there is an earlier state of the same file if the two copies have exchanged it, and it has not changed since.
	known := c.state.Copies[c.from]
	if c.from == c.state.Current {
		known = c.state.Copies[c.to]
	}
	return known.Exchanged[e.name] == stampOf(there.info), nil
}

// makeDir creates a directory and its parents in the receiving copy, with the owners and modes that they have in the
// other copy. It returns false if a file or symlink is in the way.
func (c carrier) makeDir(name string) (bool, error) {
	if blocked, known := c.blocked[name]; known {
		return !blocked, nil
	}
	if name != "." {
		if ok, err := c.makeDir(path.Dir(name)); !ok {
			return false, err
		}
	}
	to := path.Join(c.to, name)
	if info, err := c.files.Lstat(to); err == nil {
		c.blocked[name] = !info.IsDir()
		return info.IsDir(), nil
	}
	info, err := c.files.Lstat(path.Join(c.from, name))
	if err != nil {
		return false, err
	}
	if err := c.files.Mkdir(to, 0o700); err != nil {
		return false, err
	}
	_, uid, gid := statOf(info)
	mode := info.Mode() & (fs.ModePerm | fs.ModeSetgid | fs.ModeSticky)
	return true, setOwnerAndMode(c.files, to, uid, gid, fs.ModeDir|mode)
}
