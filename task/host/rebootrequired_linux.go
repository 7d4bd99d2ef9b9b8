package host

import (
	"context"
	"io/fs"
	"slices"
	"strings"
	"time"
)

// dnfTimeout is shorter than the time for which the leader waits for a host's status.
const dnfTimeout = 12 * time.Second

func hasAnyFile(root fs.FS, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		_, err := fs.Stat(root, name)
		return err == nil
	})
}

// hasRebootMarker looks for the files with which Debian, Ubuntu and SUSE ask for a reboot.
func hasRebootMarker(root fs.FS) bool {
	return hasAnyFile(root, "run/reboot-required", "run/reboot-needed")
}

// rebootRequired reports whether installed updates wait for a reboot, or else why that is unknown.
func (run runner) rebootRequired(ctx context.Context, root fs.FS) (required bool, unknown string) {
	switch {
	case hasRebootMarker(root), hasNewKernel(root):
		return true, ""
	case hasAnyFile(root, "etc/debian_version", "usr/bin/zypper"):
		return false, ""
	case !hasAnyFile(root, "usr/bin/dnf"):
		return false, "the system has none of apt, dnf and zypper"
	}
	ctx, cancel := context.WithTimeout(ctx, dnfTimeout)
	defer cancel()
	// Without repositories, dnf downloads nothing. Its exit code 1 means either a required reboot or a failure.
	out, err := run(ctx, "dnf", "needs-restarting", "-r", "--disablerepo=*")
	switch {
	case err == nil:
		return false, ""
	case strings.Contains(out, "Reboot is required"):
		return true, ""
	}
	return false, err.Error()
}
