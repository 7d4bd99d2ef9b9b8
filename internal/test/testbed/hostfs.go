package testbed

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// mountFiles gives a host its own view of the file system, and its hostname. It makes the system calls itself,
// because a process for each mount would cost a host a tenth of a second of CPU time.
func (h *Host) mountFiles(ctx context.Context) error {
	err := enter(h.initPID(), allNamespaces, func() error {
		// Mounts of the host must not reach the machine, and the machine's mounts must not reach the host.
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			return fmt.Errorf("make the mounts private: %w", err)
		}
		if err := detachMachineMounts(); err != nil {
			return err
		}
		if err := h.mountOwnDirectories(); err != nil {
			return err
		}
		return unix.Sethostname([]byte(h.Name))
	})
	if err != nil {
		return err
	}
	// /proc shows the PID namespace of the process that mounts it, and a thread cannot change its own.
	return h.Run(ctx, "mount", "-t", "proc", "proc", "/proc").Err()
}

// detachMachineMounts unmounts the copies of the machine's containers and network namespaces. The copies would keep
// them in use after the machine has removed them.
func detachMachineMounts() error {
	table, err := os.ReadFile("/proc/thread-self/mountinfo")
	if err != nil {
		return err
	}
	const mountPointField = 4
	for line := range strings.Lines(string(table)) {
		point := strings.Fields(line)[mountPointField]
		if point == "/var/lib/docker" || isBelow(point, "/run", "/var/lib/docker", "/var/lib/containerd", "/var/lib/shoal") {
			_ = unix.Unmount(point, unix.MNT_DETACH) // This fails if the mount was detached with its parent.
		}
	}
	return nil
}

// isBelow reports whether a path is inside one of the directories.
func isBelow(path string, dirs ...string) bool {
	for _, dir := range dirs {
		if strings.HasPrefix(path, dir+"/") {
			return true
		}
	}
	return false
}

// mountOwnDirectories mounts the files that makeFiles has created over those of the machine.
func (h *Host) mountOwnDirectories() error {
	// sysfs shows the interfaces of the network namespace in which it was mounted. The machine's cgroups are kept.
	if err := unix.Mount("sysfs", h.file("sys"), "sysfs", 0, ""); err != nil {
		return fmt.Errorf("mount sysfs: %w", err)
	}
	if err := bindMount("/sys/fs/cgroup", h.file("sys/fs/cgroup"), unix.MS_REC); err != nil {
		return err
	}
	// All of /var/lib is the host's own, because hiding only /var/lib/shoal would create it on the machine. The
	// testbed's directory and the daemon's binary must stay visible.
	for _, keep := range []string{h.bed.Dir(), filepath.Dir(h.bed.state.Shoal)} {
		if !isBelow(keep, "/var/lib") {
			continue
		}
		if err := os.MkdirAll(h.file(keep), 0o755); err != nil {
			return err
		}
		if err := bindMount(keep, h.file(keep), 0); err != nil {
			return err
		}
	}
	if err := os.MkdirAll("/etc/docker", 0o755); err != nil { // The engine would create it too.
		return err
	}
	for _, own := range []string{"sys", "run", "etc/docker", "var/lib", "etc/hosts", "etc/hostname", "etc/resolv.conf"} {
		if err := bindMount(h.file(own), "/"+own, unix.MS_REC); err != nil {
			return err
		}
	}
	return nil
}

func bindMount(source, target string, flags uintptr) error {
	if err := unix.Mount(source, target, "", unix.MS_BIND|flags, ""); err != nil {
		return fmt.Errorf("mount %s on %s: %w", source, target, err)
	}
	return nil
}
