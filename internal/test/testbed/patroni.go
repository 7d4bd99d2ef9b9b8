package testbed

import (
	"context"
	_ "embed"
)

//go:embed patroni.sh
var patroniScript string

// Patroni is a file system with the packages that examples/postgres-ha installs. Fetch leaves it out.
type Patroni struct{ Debian }

// MakePatroni downloads and unpacks the packages. The result is cached for the next test.
func MakePatroni(ctx context.Context) (Patroni, error) {
	packages := []string{"postgresql-15", "libc-bin", "patroni", "python3-etcd", "etcd-server", "haproxy", "curl", "dash", "busybox-static"}
	debian, err := unpack(ctx, patroniScript, packages)
	return Patroni{debian}, err
}

// Import adds the file system to a host's Docker engine, as a substitute for Debian's public image.
func (p Patroni) Import(ctx context.Context, h *Host) error {
	return p.importImages(ctx, h, "debian:12-slim", nil)
}
