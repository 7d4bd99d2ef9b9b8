package backup

import (
	"cmp"
	"os"
	"path"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// setXattrs sets as many extended attributes of a file or directory as it can, and returns the first error.
func setXattrs(root *os.Root, e *tree.Entry) error {
	f, err := root.Open(e.Path)
	if err != nil {
		return err
	}
	defer f.Close()
	for _, x := range e.Xattrs {
		err = cmp.Or(err, unix.Fsetxattr(int(f.Fd()), x.Name, x.Value, 0))
	}
	return err
}

// setLinkTime sets the modification time of a symbolic link itself.
func setLinkTime(root *os.Root, e *tree.Entry) error {
	parent, err := root.Open(tree.Parent(e.Path))
	if err != nil {
		return err
	}
	defer parent.Close()
	times := []unix.Timespec{{Nsec: unix.UTIME_OMIT}, unix.NsecToTimespec(e.Mtime)}
	return unix.UtimesNanoAt(int(parent.Fd()), path.Base(e.Path), times, unix.AT_SYMLINK_NOFOLLOW)
}
