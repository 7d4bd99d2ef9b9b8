package main

import (
	"context"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

func withDefaultCheck(c *swarm.ContainerSpec) {
	c.Healthcheck = &container.HealthConfig{Test: []string{"CMD", "webapp", "healthcheck"}}
}

func withoutSignalHandler(c *swarm.ContainerSpec) { c.Args = []string{"sleep", "100000"} }

// timeUpdateWith returns a trial that times the rolling update of a further service with some setting, and then removes it.
func timeUpdateWith(setting func(*swarm.ContainerSpec)) func(*many, context.Context) ([]float64, error) {
	return func(m *many, ctx context.Context) ([]float64, error) {
		api := m.apis[m.hosts[0]]
		spec := webService(firstTasks)
		spec.Name = "waiting"
		setting(spec.TaskTemplate.ContainerSpec)
		if _, err := api.ServiceCreate(ctx, spec, swarm.ServiceCreateOptions{}); err != nil {
			return nil, err
		}
		if _, err := m.timeUntilRunning(ctx, spec, time.Now()); err != nil {
			return nil, err
		}
		current, _, err := api.ServiceInspectWithRaw(ctx, spec.Name, swarm.ServiceInspectOptions{})
		if err != nil {
			return nil, err
		}
		spec.TaskTemplate.ContainerSpec.Image = testbed.WebV2
		begin := time.Now()
		if _, err := api.ServiceUpdate(ctx, current.ID, current.Version, spec, swarm.ServiceUpdateOptions{}); err != nil {
			return nil, err
		}
		took, err := m.timeUntilRunning(ctx, spec, begin)
		if err != nil {
			return nil, err
		}
		if err := api.ServiceRemove(ctx, current.ID); err != nil {
			return nil, err
		}
		return took, m.awaitRemoved(ctx, spec.Name)
	}
}

// awaitRemoved waits until no host has a container of a service.
func (m *many) awaitRemoved(ctx context.Context, service string) error {
	return testbed.Poll(ctx, convergence, func() error {
		for _, h := range m.hosts {
			out := h.EngineDocker("ps", "-q", "--filter", "name="+service)
			if err := out.Err(); err != nil {
				return err
			}
			if out.Stdout != "" {
				return fmt.Errorf("%s still runs %q", h.Name, out.Stdout)
			}
		}
		return nil
	})
}
