package main

import (
	"context"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/client"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// plainNetwork is a local Docker network for containers that shoal does not manage.
type plainNetwork struct {
	name, title string
	options     *network.CreateOptions // nil for a predefined network that every engine has
}

// dualNetwork is the name of a network with both IPv4 and IPv6 addresses, like a cluster's ingress network.
const dualNetwork = "dual"

func dualOptions() network.CreateOptions {
	return network.CreateOptions{EnableIPv6: new(true), IPAM: &network.IPAM{Config: []network.IPAMConfig{{Subnet: "fd00:be::/64"}}}}
}

// plainNetworks returns the networks to compare, ordered from the setup of a task with a published port down
// to no network at all.
func plainNetworks() []plainNetwork {
	return []plainNetwork{
		{dualNetwork, "plain containers, IPv4 and IPv6", new(dualOptions())},
		{"single", "plain containers, IPv4", &network.CreateOptions{}},
		{network.NetworkNone, "plain containers, no network", nil},
	}
}

// createPlainNetworks creates the plain networks on each engine.
func (m *many) createPlainNetworks(ctx context.Context, hosts []*testbed.Host) error {
	for _, h := range hosts {
		for _, n := range plainNetworks() {
			if n.options == nil {
				continue
			}
			if _, err := m.engines[h].NetworkCreate(ctx, n.name, *n.options); err != nil {
				return fmt.Errorf("create network %s on %s: %w", n.name, h.Name, err)
			}
		}
	}
	return nil
}

// startPlain concurrently creates and starts one container for each entry of engines, measures how long that
// takes, and removes the containers.
func startPlain(ctx context.Context, engines []*client.Client, on plainNetwork) (float64, error) {
	ids := make([]string, len(engines))
	var starts, removals errgroup.Group
	begin := time.Now()
	for i, engine := range engines {
		starts.Go(func() error {
			host := &container.HostConfig{NetworkMode: container.NetworkMode(on.name)}
			made, err := engine.ContainerCreate(ctx, &container.Config{Image: testbed.WebV1}, host, nil, nil, "")
			if err != nil {
				return err
			}
			ids[i] = made.ID
			return engine.ContainerStart(ctx, made.ID, container.StartOptions{})
		})
	}
	if err := starts.Wait(); err != nil {
		return 0, fmt.Errorf("%s: %w", on.title, err)
	}
	took := since(begin)
	for i, engine := range engines {
		removals.Go(func() error { return engine.ContainerRemove(ctx, ids[i], container.RemoveOptions{Force: true}) })
	}
	return took, removals.Wait()
}
