package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/docker/go-connections/nat"

	"shoal/internal/test/testbed"
)

const (
	plainPort    = 9101
	sleepingPort = 9102
)

// wake measures how long the first client of a service that is scaled to zero waits for a response. For
// comparison, it measures how long the engine takes to create and start a container until it responds.
func wake(ctx context.Context, l *lab) (err error) {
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
	if _, err := engine.NetworkCreate(ctx, ownNetwork, network.CreateOptions{}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, engine.NetworkRemove(context.WithoutCancel(ctx), ownNetwork)) }()
	spec := publish(webService(1), sleepingPort)
	spec.Labels = map[string]string{"shoal.autoscale": "0-1", "shoal.idle": "720h"}
	if err := createService(ctx, api, spec); err != nil {
		return err
	}
	subjects := []*subject{
		{name: "a container is created and started, and answers", measure: func(ctx context.Context) ([]float64, error) {
			return l.startAndAsk(ctx, engine)
		}},
		{name: "shoal, a service without tasks answers", measure: func(ctx context.Context) ([]float64, error) {
			if err := sleep(ctx, api, engine, spec.Name); err != nil {
				return nil, err
			}
			begin := time.Now()
			err := l.ask(ctx, sleepingPort)
			return []float64{milliseconds(time.Since(begin))}, err
		}},
	}
	if err := takeTurns(ctx, l.rounds, subjects); err != nil {
		return err
	}
	printTable(os.Stdout, fmt.Sprintf("Time until the first response (%d rounds)", l.rounds), []string{"ms"}, subjects)
	return removeService(ctx, api, engine, spec.Name)
}

// startAndAsk starts a plain container and measures the time until it answers an HTTP request.
func (l *lab) startAndAsk(ctx context.Context, engine *client.Client) ([]float64, error) {
	begin := time.Now()
	port := nat.Port("80/tcp")
	made, err := engine.ContainerCreate(ctx, &container.Config{Image: testbed.WebV1, ExposedPorts: nat.PortSet{port: {}}},
		&container.HostConfig{PortBindings: nat.PortMap{port: {{HostPort: strconv.Itoa(plainPort)}}}},
		&network.NetworkingConfig{EndpointsConfig: map[string]*network.EndpointSettings{ownNetwork: {}}}, nil, "")
	if err != nil {
		return nil, err
	}
	if err := engine.ContainerStart(ctx, made.ID, container.StartOptions{}); err != nil {
		return nil, err
	}
	if err := await(ctx, func() (bool, error) { return l.ask(ctx, plainPort) == nil, nil }); err != nil {
		return nil, err
	}
	took := milliseconds(time.Since(begin))
	return []float64{took}, engine.ContainerRemove(ctx, made.ID, container.RemoveOptions{Force: true})
}

// ask sends a request from the client host over a new connection.
func (l *lab) ask(ctx context.Context, port int) error {
	ctx, cancel := context.WithTimeout(ctx, convergence)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://%s:%d/", l.shoal.IP, port), nil)
	if err != nil {
		return err
	}
	transport := &http.Transport{DialContext: l.client.Dial, DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}

// sleep scales a service to zero replicas and waits until its containers have exited.
func sleep(ctx context.Context, api, engine *client.Client, name string) error {
	s, _, err := api.ServiceInspectWithRaw(ctx, name, swarm.ServiceInspectOptions{})
	if err != nil {
		return err
	}
	if *s.Spec.Mode.Replicated.Replicas > 0 {
		s.Spec.Mode.Replicated.Replicas = new(uint64)
		if _, err := api.ServiceUpdate(ctx, s.ID, s.Version, s.Spec, swarm.ServiceUpdateOptions{}); err != nil {
			return err
		}
	}
	return await(ctx, func() (bool, error) {
		left, err := engine.ContainerList(ctx, container.ListOptions{Filters: filters.NewArgs(filters.Arg("label", "com.docker.swarm.service.name="+name))})
		return len(left) == 0, err
	})
}
