package daemon

import (
	"context"
	"fmt"

	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/internal/doctor/collect"
)

// Examine runs the "shoal doctor" checks on this host when the shoal daemon is not running.
func Examine(ctx context.Context, dataDir, dockerHost string) ([]doctor.Finding, error) {
	engine, err := client.NewClientWithOpts(client.WithHost(dockerHost), client.WithAPIVersionNegotiation())
	if err != nil {
		return nil, fmt.Errorf("engine %s: %w", dockerHost, err)
	}
	defer engine.Close()
	return collect.Stopped(ctx, engine, dataDir), nil
}
