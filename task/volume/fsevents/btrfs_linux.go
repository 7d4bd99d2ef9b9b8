package fsevents

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// withTopSubvolume calls use with the top subvolume of the btrfs that has dir. fanotify accepts no other subvolume, but then
// reports the events of all. The mount is read-only, is attached to no directory, and ends when use returns.
func withTopSubvolume(dir string, use func(top int) error) error {
	const topID = "5"
	device, err := deviceOf(dir)
	if err != nil {
		return err
	}
	config, err := unix.Fsopen("btrfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return err
	}
	defer closeFD(config)
	err = errors.Join(unix.FsconfigSetString(config, "source", device), unix.FsconfigSetString(config, "subvolid", topID))
	if err == nil {
		err = unix.FsconfigCreate(config)
	}
	if err != nil {
		return fmt.Errorf("open the top subvolume of %s: %w", device, err)
	}
	top, err := unix.Fsmount(config, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_RDONLY)
	if err != nil {
		return fmt.Errorf("mount the top subvolume of %s: %w", device, err)
	}
	defer closeFD(top)
	return use(top)
}

// deviceOf returns the source of the mount that has dir.
func deviceOf(dir string) (string, error) {
	_, mountID, err := unix.NameToHandleAt(unix.AT_FDCWD, dir, unix.AT_SYMLINK_FOLLOW)
	if err != nil {
		return "", err
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(mounts)) {
		if _, after, ok := strings.Cut(line, " - btrfs "); ok && strings.HasPrefix(line, strconv.Itoa(mountID)+" ") {
			device, _, _ := strings.Cut(after, " ")
			return device, nil
		}
	}
	return "", fmt.Errorf("%s is not on a mount of btrfs", dir)
}
