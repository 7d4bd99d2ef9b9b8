package world

import (
	"errors"
	"fmt"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
)

// enterSandbox prepares the namespaces that the runner has made for this process. Whatever the daemons then
// do to files, mounts or the network stays inside them.
func enterSandbox(dir string) error {
	if os.Getpid() != 1 {
		return errors.New("this program changes mounts and network interfaces, so it runs only in the namespaces that cmd/simulate makes")
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make the mounts private: %w", err)
	}
	for _, path := range []string{dir, "/run"} {
		if err := mountMemory(path, 0); err != nil {
			return err
		}
	}
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	servers, err := netlink.ParseAddr(outside.IP + "/32")
	if err != nil {
		return err
	}
	return errors.Join(netlink.LinkSetUp(lo), netlink.AddrAdd(lo, servers))
}

// mountMemory mounts an empty file system in memory. A size of 0 means the kernel's default.
func mountMemory(path string, size int64) error {
	if err := os.MkdirAll(path, 0o755); err != nil {
		return err
	}
	options := "mode=755"
	if size > 0 {
		options += fmt.Sprintf(",size=%d", size)
	}
	if err := unix.Mount("tmpfs", path, "tmpfs", 0, options); err != nil {
		return fmt.Errorf("mount a tmpfs on %s: %w", path, err)
	}
	return nil
}
