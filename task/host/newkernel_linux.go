package host

import (
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// hasNewKernel reports whether Debian has installed a newer kernel than the running one since the host booted. Debian creates
// its reboot marker only with optional packages. A kernel from before the boot does not count: the boot loader has chosen
// another one, so the host would reboot in every maintenance window.
func hasNewKernel(root fs.FS) bool {
	running, err := fs.ReadFile(root, "proc/sys/kernel/osrelease")
	booted, isKnown := bootTime(root)
	if err != nil || !isKnown || !hasAnyFile(root, "etc/debian_version") {
		return false
	}
	images, _ := fs.Glob(root, "boot/vmlinuz-*") // The pattern is valid.
	for _, image := range images {
		version := strings.TrimPrefix(image, "boot/vmlinuz-")
		// The image has the time of its build, but the initrd is generated near the end of the installation.
		initrd, err := fs.Stat(root, "boot/initrd.img-"+version)
		if err == nil && initrd.ModTime().After(booted) && format.Naturally(version, strings.TrimSpace(string(running))) > 0 {
			return true
		}
	}
	return false
}

func bootTime(root fs.FS) (at time.Time, ok bool) {
	stat, err := fs.ReadFile(root, "proc/stat")
	if err != nil {
		return time.Time{}, false
	}
	_, rest, _ := strings.Cut(string(stat), "\nbtime ")
	value, _, _ := strings.Cut(rest, "\n")
	seconds, err := strconv.ParseInt(value, 10, 64)
	return time.Unix(seconds, 0), err == nil
}
