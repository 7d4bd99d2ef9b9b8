package docker

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/system"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// DataDirs returns the engine's data directory, followed by containerd's directory if that has the images.
func (cn *Connection) DataDirs(ctx context.Context) ([]string, error) {
	info, err := cn.cachedInfo(ctx)
	if err != nil {
		return nil, err
	}
	dirs := []string{info.DockerRootDir}
	if usesSystemContainerd(info.DriverStatus, info.Containerd) {
		config, _ := os.ReadFile("/etc/containerd/config.toml") // Without the file, containerd uses its defaults.
		dirs = append(dirs, containerdRoot(string(config)))
	}
	return dirs, nil
}

// usesSystemContainerd reports whether the images are in a containerd that ignores the engine's data-root. A containerd
// that the engine starts itself keeps its data in the engine's directory.
func usesSystemContainerd(driverStatus [][2]string, containerd *system.ContainerdInfo) bool {
	isOwn := containerd != nil && strings.HasSuffix(containerd.Address, "/docker/containerd/containerd.sock")
	return !isOwn && slices.Contains(driverStatus, [2]string{"driver-type", "io.containerd.snapshotter.v1"})
}

var rootSetting = lazyregexp.New(`^root\s*=\s*(?:"([^"]+)"|'([^']+)')`)

// containerdRoot returns the directory that containerd's configuration names. The engine's API does not report it.
func containerdRoot(config string) string {
	for line := range strings.Lines(config) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "[") {
			break // The tables of plugins have settings of the same name.
		}
		if match := rootSetting().FindStringSubmatch(line); match != nil {
			return cmp.Or(match[1], match[2])
		}
	}
	return "/var/lib/containerd"
}
