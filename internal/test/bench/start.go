package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	// containers is the number of containers that are started concurrently. It is higher than the number of
	// CPU cores of most machines that run this benchmark.
	containers = 6

	// lookEvery is the interval at which an orchestrator's tasks are polled. It determines the resolution of
	// the result, and the polling overhead is the same for both orchestrators.
	lookEvery = 5 * time.Millisecond

	// convergence is the timeout of one benchmark round.
	convergence = time.Minute

	serviceName = "measured"
	ownNetwork  = "measured"
)

// start measures the time from the request until six containers run. The reference is six parallel
// "docker run -d" commands on the same engine. The image is present.
//
// A service counts as started when the API lists all its tasks as running. With a published port, that includes
// the check that each task accepts connections, for which the reference does not wait. A task with a published
// port is on the ingress network, so a network of its own is its second one.
func start(ctx context.Context, l *startLab) error {
	published := publish(webService(containers), meshPort)
	bridge := []*subject{
		{name: "docker run -d", measure: l.runCommands()},
		{name: "shoal", measure: startService(l.api, l.engine, webService(containers))},
	}
	own := []*subject{
		{name: "docker run -d --network", measure: l.runCommands("--network", ownNetwork)},
		{name: "shoal, published port", measure: startService(l.api, l.engine, published)},
		{name: "shoal, published port and overlay network", measure: startService(l.api, l.engine, attach(published, overlayNetwork))},
	}
	return l.compareStarts(ctx, bridge, own)
}

// startCosts shows what each part of a task's network setup costs the engine without shoal, and how long Docker
// Swarm takes. The rows with IPv6 have the same attachments as the services with a published port in start.
func startCosts(ctx context.Context, l *startLab) (err error) {
	peer, err := l.peer.Engine()
	if err != nil {
		return err
	}
	defer peer.Close()
	if _, err := peer.NetworkCreate(ctx, overlayNetwork, network.CreateOptions{Driver: "overlay"}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, peer.NetworkRemove(context.WithoutCancel(ctx), overlayNetwork)) }()
	bridge := []*subject{
		{name: "docker run -d", measure: l.runCommands()},
		{name: "engine API", measure: l.runByAPI(network.NetworkBridge)},
		{name: "Docker Swarm", measure: startService(peer, peer, webService(containers))},
	}
	own := []*subject{
		{name: "docker run -d --network", measure: l.runCommands("--network", ownNetwork)},
		{name: "engine API", measure: l.runByAPI(ownNetwork)},
		{name: "engine API, IPv6", measure: l.runByAPI(dualNetwork)},
		{name: "engine API, IPv6 and a second network", measure: l.runByAPI(dualNetwork, ownNetwork)},
		{name: "Docker Swarm, overlay network, not published", measure: startService(peer, peer, attach(webService(containers), overlayNetwork))},
	}
	return l.compareStarts(ctx, bridge, own)
}

func (l *startLab) compareStarts(ctx context.Context, bridge, own []*subject) error {
	if err := takeTurns(ctx, l.rounds, slices.Concat(bridge, own)); err != nil {
		return err
	}
	title := fmt.Sprintf("Time until %d containers run, %%s (%d rounds)", containers, l.rounds)
	printTable(os.Stdout, fmt.Sprintf(title, "on the engine's default network"), []string{"ms"}, bridge)
	printTable(os.Stdout, fmt.Sprintf(title, "on a network of their own"), []string{"ms"}, own)
	return nil
}

// runCommands measures six parallel "docker run" commands with the given flags.
func (l *startLab) runCommands(flags ...string) measurement {
	return l.startContainers(func(context.Context) error { return l.dockerRun(flags...) })
}

// runByAPI measures six containers on the given networks, without the cost of the docker command.
func (l *startLab) runByAPI(networks ...string) measurement {
	return l.startContainers(func(ctx context.Context) error {
		id, err := l.createContainer(ctx, nil, networks...)
		if err != nil {
			return err
		}
		return l.engine.ContainerStart(ctx, id, container.StartOptions{})
	})
}

// startContainers measures the time to start six containers concurrently, and then removes them.
func (l *startLab) startContainers(run func(context.Context) error) measurement {
	return func(ctx context.Context) ([]float64, error) {
		begin := time.Now()
		var runs errgroup.Group
		for range containers {
			runs.Go(func() error { return run(ctx) })
		}
		if err := runs.Wait(); err != nil {
			return nil, err
		}
		took := since(begin)
		return []float64{took}, l.removeContainers(ctx)
	}
}

// startService measures the time until all tasks of a new service are running, and then removes the service.
// engine is the Docker engine that runs the service's containers. Polling begins only when the engine has
// started all containers, because it would take processor time from the starts.
func startService(api, engine *client.Client, spec swarm.ServiceSpec) measurement {
	return func(ctx context.Context) ([]float64, error) {
		begin := time.Now()
		if _, err := api.ServiceCreate(ctx, spec, swarm.ServiceCreateOptions{}); err != nil {
			return nil, err
		}
		if err := awaitStarts(ctx, engine, begin, *spec.Mode.Replicated.Replicas); err != nil {
			return nil, err
		}
		if err := awaitRunningTasks(ctx, api, spec); err != nil {
			return nil, err
		}
		took := since(begin)
		return []float64{took}, removeService(ctx, api, engine, spec.Name)
	}
}

// awaitStarts waits until an engine has started n containers since the given time.
func awaitStarts(ctx context.Context, engine *client.Client, begin time.Time, n uint64) error {
	ctx, cancel := context.WithTimeout(ctx, convergence)
	defer cancel()
	started, failed := engine.Events(ctx, events.ListOptions{
		Since:   begin.Format(time.RFC3339Nano),
		Filters: filters.NewArgs(filters.Arg("type", "container"), filters.Arg("event", "start")),
	})
	for range n {
		select {
		case <-started:
		case err := <-failed:
			return fmt.Errorf("wait for containers to start: %w", err)
		}
	}
	return nil
}

// createService creates a service and waits until all its tasks run.
func createService(ctx context.Context, api *client.Client, spec swarm.ServiceSpec) error {
	if _, err := api.ServiceCreate(ctx, spec, swarm.ServiceCreateOptions{}); err != nil {
		return err
	}
	return awaitRunningTasks(ctx, api, spec)
}

// awaitRunningTasks waits until a service has as many running tasks as it has replicas.
func awaitRunningTasks(ctx context.Context, api *client.Client, spec swarm.ServiceSpec) error {
	return await(ctx, func() (bool, error) {
		tasks, err := api.TaskList(ctx, swarm.TaskListOptions{Filters: filters.NewArgs(filters.Arg("service", spec.Name))})
		if err != nil {
			return false, err
		}
		running := uint64(0)
		for _, t := range tasks {
			if t.Status.State == swarm.TaskStateRunning {
				running++
			}
		}
		return running == *spec.Mode.Replicated.Replicas, nil
	})
}

// removeService removes a service and waits until its containers are gone.
func removeService(ctx context.Context, api, engine *client.Client, name string) error {
	if err := api.ServiceRemove(ctx, name); err != nil {
		return err
	}
	return await(ctx, func() (bool, error) {
		left, err := engine.ContainerList(ctx, container.ListOptions{
			All: true, Filters: filters.NewArgs(filters.Arg("label", "com.docker.swarm.service.name="+name)),
		})
		return len(left) == 0, err
	})
}

// await polls done until it returns true or an error.
func await(ctx context.Context, done func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, convergence)
	defer cancel()
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		ok, err := done()
		if ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

func webService(replicas uint64) swarm.ServiceSpec {
	return swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: serviceName},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: testbed.WebV1}},
		Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &replicas}},
	}
}

func publish(s swarm.ServiceSpec, port uint32) swarm.ServiceSpec {
	s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{
		Protocol: swarm.PortConfigProtocolTCP, TargetPort: 80, PublishedPort: port,
	}}}
	return s
}

func attach(s swarm.ServiceSpec, network string) swarm.ServiceSpec {
	s.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: network}}
	return s
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
