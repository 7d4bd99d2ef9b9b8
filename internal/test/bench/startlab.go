package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/client"
	"github.com/docker/go-connections/nat"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	overlayNetwork = "measured-overlay"
	// plainLabel marks the containers that an experiment starts without an orchestrator.
	plainLabel = "plain"
)

// startLab is the environment of the experiments that compare tasks with plain containers on the same engine.
type startLab struct {
	*lab
	engine, api *client.Client
}

// inStartLab returns an experiment that creates the clients and networks of a startLab, calls run, and removes them.
func inStartLab(run func(context.Context, *startLab) error) func(context.Context, *lab) error {
	return func(ctx context.Context, l *lab) (err error) {
		engine, err := l.shoal.Engine()
		if err != nil {
			return err
		}
		defer engine.Close()
		api, err := l.shoal.API()
		if err != nil {
			return err
		}
		defer api.Close()
		for _, n := range []struct {
			on      *client.Client
			name    string
			options network.CreateOptions
		}{
			{engine, ownNetwork, network.CreateOptions{}},
			{engine, dualNetwork, dualOptions()},
			{api, overlayNetwork, network.CreateOptions{Driver: "overlay"}},
		} {
			if _, err := n.on.NetworkCreate(ctx, n.name, n.options); err != nil {
				return fmt.Errorf("create network %s: %w", n.name, err)
			}
			defer func() { err = errors.Join(err, n.on.NetworkRemove(context.WithoutCancel(ctx), n.name)) }()
		}
		return run(ctx, &startLab{lab: l, engine: engine, api: api})
	}
}

// dockerRun starts a plain container with the docker command.
func (l *startLab) dockerRun(flags ...string) error {
	args := slices.Concat([]string{"run", "-d", "--label", plainLabel}, flags, []string{testbed.WebV1})
	return l.shoal.EngineDocker(args...).Err()
}

// runPublished starts a plain container that publishes plainPort, with the docker command.
func (l *startLab) runPublished(flags ...string) error {
	return l.dockerRun(append(flags, "--network", ownNetwork, "-p", fmt.Sprintf("%d:80", plainPort))...)
}

// createPublished creates a plain container that publishes plainPort and has IPv6, as a task with a published port does.
func (l *startLab) createPublished(ctx context.Context) (id string, err error) {
	binding := nat.PortBinding{HostIP: l.shoal.IP.String(), HostPort: strconv.Itoa(plainPort)}
	return l.createContainer(ctx, nat.PortMap{"80/tcp": {binding}}, dualNetwork)
}

// createContainer creates a plain container on one or more networks.
func (l *startLab) createContainer(ctx context.Context, ports nat.PortMap, networks ...string) (id string, err error) {
	config := &container.Config{Image: testbed.WebV1, Labels: map[string]string{plainLabel: ""}, ExposedPorts: nat.PortSet{}}
	for port := range ports {
		config.ExposedPorts[port] = struct{}{}
	}
	host := &container.HostConfig{NetworkMode: container.NetworkMode(networks[0]), PortBindings: ports}
	made, err := l.engine.ContainerCreate(ctx, config, host, nil, nil, "")
	if err != nil {
		return "", err
	}
	for _, name := range networks[1:] {
		if err := l.engine.NetworkConnect(ctx, name, made.ID, nil); err != nil {
			return "", err
		}
	}
	return made.ID, nil
}

// removeContainers removes all plain containers.
func (l *startLab) removeContainers(ctx context.Context) error {
	all, err := l.engine.ContainerList(ctx, container.ListOptions{All: true, Filters: filters.NewArgs(filters.Arg("label", plainLabel))})
	if err != nil {
		return err
	}
	var removals errgroup.Group
	for _, c := range all {
		removals.Go(func() error { return l.engine.ContainerRemove(ctx, c.ID, container.RemoveOptions{Force: true}) })
	}
	return removals.Wait()
}
