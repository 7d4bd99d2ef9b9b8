package projectfiles

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
)

// A folder can come from another node or from a backup. Its files then have other inodes, and anything may be in it.
const (
	// anchorFile is never changed, so its inode and change time differ only in a transferred folder.
	anchorFile = "anchor"
	// currentDir has a symlink to the current copy under the path's own name, for people who look into a backup.
	currentDir = "current"
)

// checkCopies refuses a copy that would make the engine mount something outside the folder.
func (f *folder) checkCopies() error {
	for version, c := range f.state.Copies {
		info, err := f.files.Lstat(version)
		isOtherType := err == nil && !info.IsDir() && !info.Mode().IsRegular()
		if c == nil || !isHash(version) || isOtherType {
			return fmt.Errorf("%s: the copy %.40q is not a file or directory of project files", f.dir, version)
		}
	}
	return nil
}

// adjustToTransfer corrects the state if the folder was transferred since it was last used.
func (f *folder) adjustToTransfer() error {
	if f.state.Unwritten {
		return nil
	}
	info, err := f.root.Lstat(anchorFile)
	if errors.Is(err, fs.ErrNotExist) {
		if err = f.root.WriteFile(anchorFile, nil, 0o600); err == nil {
			info, err = f.root.Lstat(anchorFile)
		}
	}
	if err != nil {
		return err
	}
	anchor := stamp{Inode: stampOf(info).Inode, Time: changeTime(info)}
	if anchor == f.state.Anchor {
		return nil
	}
	if f.state.Anchor != (stamp{}) {
		for _, version := range f.versions() {
			f.renewStamps(version)
		}
	}
	f.state.Anchor = anchor
	return f.save()
}

// renewStamps gives the exchanged files of a copy their new inodes. Otherwise a file that the application has deleted,
// such as the journal of a database, would come back from an earlier copy.
func (f *folder) renewStamps(version string) {
	if _, err := f.root.Lstat(version + ".json"); errors.Is(err, fs.ErrNotExist) && version != f.state.Current {
		delete(f.state.Copies, version) // The copy was being removed during the transfer.
		return
	}
	exchanged := f.state.Copies[version].Exchanged
	for name, was := range exchanged {
		was.Inode = 0
		if info, err := f.files.Lstat(path.Join(version, name)); err == nil && !f.isNewerThanCurrent(name, info, was) {
			was.Inode = stampOf(info).Inode
		}
		exchanged[name] = was
	}
}

// isNewerThanCurrent reports whether a file was replaced after it was exchanged, so that the current copy still needs it.
func (f *folder) isNewerThanCurrent(name string, info fs.FileInfo, exchanged stamp) bool {
	current, err := f.files.Lstat(path.Join(f.state.Current, name))
	return err == nil && !os.SameFile(info, current) && stampOf(info).Time != exchanged.Time && info.ModTime().After(current.ModTime())
}

// linkCurrent updates the symlink in currentDir.
func (f *folder) linkCurrent() error {
	if f.state.Unwritten {
		return nil
	}
	name := path.Base(f.state.Source)
	if name == "." || !fs.ValidPath(name) {
		name = "project"
	}
	link, target := path.Join(currentDir, name), path.Join("..", filesDir, f.state.Current)
	if was, _ := f.root.Readlink(link); was == target {
		return nil
	}
	return errors.Join(f.root.RemoveAll(currentDir), f.root.Mkdir(currentDir, 0o700), f.root.Symlink(target, link))
}
