package daemon

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/shoal-cluster/shoal/internal/sockets"
	"github.com/shoal-cluster/shoal/network/plugin"
)

// HoldSockets runs the helper process that keeps the API sockets open while the daemon is not running; see
// sockets.Hold. The daemon starts it with socketsCommand and its data directory, which distinguishes the
// helper processes of several daemons.
func HoldSockets(ctx context.Context, _ string) error {
	return sockets.Hold(ctx, func() func() { return plugin.StandIn(plugin.DefaultSocket, plugin.DefaultSpec) })
}

var socketsCommand = []string{"system", "sockets"}

func socketHolder(dataDir string) sockets.Holder {
	exe, err := os.Executable()
	if err != nil {
		exe = "/proc/self/exe"
	}
	return sockets.Holder{Dir: dataDir, Command: append([]string{exe}, socketsCommand...)}
}

// apiPaths returns the paths of the API sockets. Docker Engine's socket must have a different path, or the
// daemon would forward requests to itself.
func apiPaths(cfg Config) ([]string, error) {
	paths := append([]string{cfg.Socket}, cfg.MoreSockets...)
	engine, isSocket := strings.CutPrefix(cfg.DockerHost, "unix://")
	for i, path := range paths {
		if isSocket && resolved(path) == resolved(engine) {
			return nil, fmt.Errorf("shoal's API socket (--socket) and Docker Engine's socket (--docker-host, or DOCKER_HOST) are "+
				"both %s: move the engine's socket with \"shoal system docker-socket on\", or choose another path", path)
		}
		// Use an absolute path, because the helper process that keeps the sockets open has a different
		// working directory.
		if abs, err := filepath.Abs(path); err == nil && len(abs) < maxSocketPath {
			paths[i] = abs
		}
	}
	return paths, nil
}

// maxSocketPath is the maximum size of a Unix socket path, including the terminating zero byte.
const maxSocketPath = 108

// resolved returns the absolute path with symbolic links resolved, so that /var/run and /run compare as
// equal. The last path element does not have to exist.
func resolved(path string) string {
	if p, err := filepath.EvalSymlinks(path); err == nil {
		path = p
	} else if dir, err := filepath.EvalSymlinks(filepath.Dir(path)); err == nil {
		path = filepath.Join(dir, filepath.Base(path))
	}
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}
