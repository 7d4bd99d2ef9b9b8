package world

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// FillDisk leaves the host's disk with only a number of free bytes, by making the disk smaller.
func (h *Host) FillDisk(free int64) {
	h.world.Tracef("%s: the disk has %d bytes free", h.Name, free)
	_, used := h.diskUse()
	Must(h.resizeDisk(used + free))
}

// FreeDisk undoes FillDisk.
func (h *Host) FreeDisk() {
	if size, _ := h.diskUse(); size != diskSize {
		h.world.Tracef("%s: the disk has room again", h.Name)
		Must(h.resizeDisk(diskSize))
	}
}

func (h *Host) diskUse() (size, used int64) {
	var stat unix.Statfs_t
	Must(unix.Statfs(h.Disk, &stat))
	return int64(stat.Blocks) * int64(stat.Bsize), int64(stat.Blocks-stat.Bfree) * int64(stat.Bsize)
}

func (h *Host) resizeDisk(size int64) error {
	return os.NewSyscallError("resize "+h.Disk, unix.Mount("", h.Disk, "", unix.MS_REMOUNT, fmt.Sprintf("size=%d", size)))
}

// onFullDisk runs a change of the simulation's own, which must succeed even if the host's disk is full.
func (h *Host) onFullDisk(change func() error) error {
	size, used := h.diskUse()
	if size == diskSize {
		return change()
	}
	if err := errors.Join(h.resizeDisk(diskSize), change()); err != nil {
		return err
	}
	_, usedNow := h.diskUse()
	return h.resizeDisk(usedNow + size - used)
}

// CopyTree copies a directory with its regular files and symbolic links, and keeps their permissions. If the
// directory does not exist, nothing is copied.
func CopyTree(from, to string) error {
	return filepath.WalkDir(from, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return ignoreMissing(err)
		}
		info, err := entry.Info()
		if err != nil {
			return ignoreMissing(err)
		}
		target := to + path[len(from):]
		switch {
		case info.IsDir():
			return os.MkdirAll(target, info.Mode().Perm())
		case info.Mode()&fs.ModeSymlink != 0:
			link, err := os.Readlink(path)
			if err != nil {
				return ignoreMissing(err)
			}
			return os.Symlink(link, target)
		case info.Mode().IsRegular():
			content, err := os.ReadFile(path)
			if err != nil {
				return ignoreMissing(err)
			}
			return os.WriteFile(target, content, info.Mode().Perm())
		}
		return nil
	})
}

// copyAttributes gives the files and directories of a copied tree the exact modes and modification times of the originals.
func copyAttributes(from, to string) error {
	return filepath.WalkDir(to, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Type() == fs.ModeSymlink {
			return err
		}
		original, err := os.Lstat(from + path[len(to):])
		if err != nil {
			return ignoreMissing(err)
		}
		return errors.Join(os.Chmod(path, original.Mode()), os.Chtimes(path, original.ModTime(), original.ModTime()))
	})
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// replaceTree makes a directory equal to a copy that was saved earlier. It keeps the files and directories
// that are unchanged, because containers may have mounted them.
func replaceTree(saved, dir string) error {
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return ignoreMissing(err)
		}
		before, err := os.Lstat(saved + path[len(dir):])
		if err == nil && before.Mode().Type() == entry.Type() && entry.Type() != fs.ModeSymlink {
			return nil
		}
		if err := os.RemoveAll(path); err != nil || !entry.IsDir() {
			return err
		}
		return fs.SkipDir
	})
	if err != nil {
		return err
	}
	return CopyTree(saved, dir)
}
