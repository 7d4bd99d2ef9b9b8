package docker

import (
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// onTmpfs creates a directory whose contents are kept only in memory. On most hosts, /run is already a tmpfs.
// Otherwise a new tmpfs is mounted on the directory.
func onTmpfs(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	// The conversion is needed because the type of the field differs between architectures.
	if kind := uint32(st.Type); kind == unix.TMPFS_MAGIC || kind == unix.RAMFS_MAGIC {
		return nil
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NODEV|unix.MS_NOSUID|unix.MS_NOEXEC, "mode=0700"); err != nil {
		return &os.PathError{Op: "mount tmpfs on", Path: dir, Err: err}
	}
	return nil
}

// setLabel sets the SELinux label of a file.
func setLabel(name, label string) error {
	if err := unix.Setxattr(name, "security.selinux", []byte(label), 0); err != nil {
		return &os.PathError{Op: "set the label of", Path: name, Err: err}
	}
	return nil
}

func removeTmpfs(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	errs := []error{err}
	for _, e := range entries {
		errs = append(errs, os.RemoveAll(dir+"/"+e.Name()))
	}
	_ = unix.Unmount(dir, unix.MNT_DETACH) // Ignore errors, because the directory may not be a mount point.
	_ = os.Remove(dir)
	return errors.Join(errs...)
}
