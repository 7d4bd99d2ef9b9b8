package daemon

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// thisMachine returns identifiers for this host. It does not use /etc/machine-id, because a cloned machine
// has the same machine ID.
func thisMachine() api.Machine {
	var m api.Machine
	if boot := readLine("/proc/sys/kernel/random/boot_id"); boot != "" {
		// System containers share the kernel's boot ID, but not the network namespace.
		m.Boot = shortHash(boot, networkNamespaceID())
	}
	if macs := deviceMACs("/sys/class/net"); len(macs) > 0 {
		m.Hardware = shortHash(append(macs, readLine("/sys/class/dmi/id/product_uuid"))...)
	}
	return m
}

// networkNamespaceID identifies the caller's network namespace. It prefers the namespace's cookie, which the kernel
// never reuses. Before Linux 5.14 there is only the inode number, which a later container can get again.
func networkNamespaceID() string {
	if fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0); err == nil {
		defer unix.Close(fd)
		if cookie, err := unix.GetsockoptUint64(fd, unix.SOL_SOCKET, unix.SO_NETNS_COOKIE); err == nil {
			return strconv.FormatUint(cookie, 10)
		}
	}
	inode, _ := os.Readlink("/proc/thread-self/ns/net")
	return inode
}

// deviceMACs returns the sorted MAC addresses of the network interfaces that are backed by a device, which
// excludes bridges, tunnels and veth pairs. A system container has no such interfaces, so the eth* interfaces
// are used there instead.
func deviceMACs(dir string) (macs []string) {
	devices, _ := filepath.Glob(filepath.Join(dir, "*", "device")) // Glob cannot fail, because the patterns are valid.
	if len(devices) == 0 {
		devices, _ = filepath.Glob(filepath.Join(dir, "eth*", "address"))
	}
	for _, device := range devices {
		if mac := readLine(filepath.Join(filepath.Dir(device), "address")); mac != "" {
			macs = append(macs, mac)
		}
	}
	slices.Sort(macs)
	return macs
}

// readLine returns the content of a short file; "" if it cannot be read.
func readLine(path string) string {
	raw, _ := os.ReadFile(path)
	return strings.TrimSpace(string(raw))
}

func shortHash(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\n")))
	return hex.EncodeToString(sum[:8])
}
