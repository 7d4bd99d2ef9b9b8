package testbed

import (
	"context"
	_ "embed"
	"fmt"
)

//go:embed clients.sh
var clientsScript string

// MakeClients downloads and unpacks the Debian packages of Docker API clients: Prometheus, and Ansible with
// its Docker collection.
func MakeClients(ctx context.Context) (Debian, error) {
	return unpack(ctx, clientsScript, []string{"prometheus", "ansible", "python3-docker", "dash", "coreutils", "libc-bin"})
}

// MoveTo bind-mounts a host's /run, /proc, /sys and /dev into the Debian file system, so that programs in
// that file system see the host's sockets, processes and devices.
func (d Debian) MoveTo(ctx context.Context, h *Host) error {
	const script = `for d in run proc sys dev; do mount --rbind "/$d" "$1/$d"; done`
	if err := h.Run(ctx, "/bin/sh", "-euc", script, "move", d.dir).Err(); err != nil {
		return fmt.Errorf("move Debian's software to %s: %w", h.Name, err)
	}
	return nil
}
