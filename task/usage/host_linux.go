package usage

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// ticksPerSecond is the time unit of /proc/stat, which is the same on all Linux platforms.
const ticksPerSecond = 100

// engineDirTimeout limits how long an unresponsive engine can delay the other metrics.
const engineDirTimeout = 500 * time.Millisecond

// virtual lists the name prefixes of network interfaces whose traffic is also counted on another interface. A
// host may have thousands of them, so they are recognized by name only.
var virtual = []string{"lo", "veth", "docker", "br-", "shl", "shoal", "cni", "flannel", "virbr", "tap"}

// ethernet is the kernel's type number for Ethernet interfaces.
const ethernet = "1"

// isCountedElsewhere reports whether the traffic of a network interface is also counted on another interface. That is
// the case for tunnels and for interfaces stacked on other interfaces, such as bonds, VLANs and bridges.
func (s *Sampler) isCountedElsewhere(name string) bool {
	if slices.ContainsFunc(virtual, func(p string) bool { return strings.HasPrefix(name, p) }) {
		return true
	}
	dir := s.path("sys/class/net", name)
	entries, _ := os.ReadDir(dir)
	device := false
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "lower_") {
			return true
		}
		device = device || e.Name() == "device"
	}
	kind, err := readFile(filepath.Join(dir, "type"))
	return err == nil && !device && strings.TrimSpace(kind) != ethernet
}

// findEngine asks the engine for its data directory, unless the directory is already known.
func (s *Sampler) findEngine(ctx context.Context) {
	if s.engineDir == "" && s.cfg.EngineDir != nil {
		ctx, cancel := context.WithTimeout(ctx, engineDirTimeout)
		defer cancel()
		s.engineDir, _ = s.cfg.EngineDir(ctx) // On failure, the engine is asked again at the next sample.
	}
}

// host returns the resource usage of the node itself.
func (s *Sampler) host() (u api.NodeUsage) {
	stat, _ := readFile(s.path("proc/stat"))
	for line := range strings.Lines(stat) {
		fields := strings.Fields(line)
		switch {
		case len(fields) > 8 && fields[0] == "cpu":
			// The columns are user, nice, system, idle, iowait, irq, softirq and steal. The time of virtual
			// machine guests is included in user.
			for i, f := range fields[1:9] {
				if i != 3 && i != 4 {
					u.CPUSeconds += float64(parse(f)) / ticksPerSecond
				}
			}
		case len(fields) > 0 && strings.HasPrefix(fields[0], "cpu"):
			u.CPUs++
		}
	}
	u.MemorySize = kilobytes(s.path("proc/meminfo"), "MemTotal:")
	u.Memory = u.MemorySize - min(u.MemorySize, kilobytes(s.path("proc/meminfo"), "MemAvailable:"))
	u.Received, u.Sent = interfaceBytes(s.path("proc/self/net/dev"), func(name string) bool { return !s.isCountedElsewhere(name) })
	if s.engineDir != "" {
		if fs, err := FileSystemOf(s.engineDir); err == nil {
			u.Disk, u.DiskSize = fs.Used, fs.Size
		}
	}
	return u
}

// FileSystemOf returns the size and usage of the file system that contains dir.
func FileSystemOf(dir string) (api.FileSystem, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return api.FileSystem{}, fmt.Errorf("measure the disk of %s: %w", dir, err)
	}
	unit := uint64(fs.Bsize)
	return api.FileSystem{
		Dir: dir, Size: fs.Blocks * unit, Used: (fs.Blocks - fs.Bfree) * unit, Free: fs.Bavail * unit,
		Inodes: fs.Files, FreeInodes: fs.Ffree,
	}, nil
}
