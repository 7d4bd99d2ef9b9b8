package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	// firstTasks is one task for each node.
	firstTasks = pairManagers + 1
	// pairWriters is the number of clients that create services at the same time.
	pairWriters = 16
	// slowestChange leaves time for an update that waits for the first health check of each task.
	slowestChange = 5 * time.Minute
)

// againstSwarm compares shoal with Docker Swarm. Both have their default settings, and get the same requests.
func (l *lab) againstSwarm(ctx context.Context, picture string) error {
	c := &comparison{names: [2]string{"shoal", "Docker Swarm"}, binaries: [2]string{l.shoalPath, ""}, trials: clusterTrials()}
	if err := c.run(ctx, l.manyName, l.rounds); err != nil {
		return err
	}
	fmt.Print(c.markdown())
	if picture == "" {
		return nil
	}
	return os.WriteFile(picture, c.svg(), 0o644)
}

// clusterTrials returns the trials that need only Docker's API. The lost hosts do not return.
func clusterTrials() []trial {
	return []trial{
		{run: (*many).timeCreate, metrics: inSeconds(fmt.Sprintf("create a service with %d tasks", firstTasks))},
		{run: (*many).timeUpdate, metrics: inSeconds(fmt.Sprintf("rolling update of %d tasks", firstTasks))},
		{run: (*many).timeScale, metrics: inSeconds(fmt.Sprintf("scale from %d to %d tasks", firstTasks, spreadTasks))},
		{run: timeUpdateWith(withDefaultCheck), metrics: inSeconds("rolling update, with a health check every 30 s")},
		{run: timeUpdateWith(withoutSignalHandler), metrics: inSeconds("rolling update, if process 1 ignores SIGTERM")},
		{run: (*many).idleManagers, passive: true, metrics: []*metric{
			{name: "idle manager with its engine: CPU time", unit: "ms/s", noise: 0.2},
			{name: "idle manager with its engine: memory", unit: "MB"},
		}},
		{run: (*many).timeWorkerLoss, metrics: inSeconds("worker's host lost, until its tasks run again")},
		{run: (*many).writeRate, metrics: asRate(fmt.Sprintf("services created by %d API clients", pairWriters))},
		{run: (*many).timeLeaderLoss, metrics: inSeconds("leader's host lost, until a write succeeds")},
	}
}

func inSeconds(name string) []*metric { return []*metric{{name: name, unit: "s"}} }

func asRate(name string) []*metric { return []*metric{{name: name, unit: "/s", higherIsBetter: true}} }

func (m *many) timeCreate(ctx context.Context) ([]float64, error) {
	spec := webService(firstTasks)
	begin := time.Now()
	if _, err := m.apis[m.hosts[0]].ServiceCreate(ctx, spec, swarm.ServiceCreateOptions{}); err != nil {
		return nil, err
	}
	return m.timeUntilRunning(ctx, spec, begin)
}

func (m *many) timeUpdate(ctx context.Context) ([]float64, error) {
	return m.timeChange(ctx, firstTasks)
}

func (m *many) timeScale(ctx context.Context) ([]float64, error) {
	return m.timeChange(ctx, spreadTasks)
}

// timeChange gives the service the second image and a number of replicas. It first waits for the monitor period of
// an earlier update, which is not measured.
func (m *many) timeChange(ctx context.Context, replicas uint64) ([]float64, error) {
	api := m.apis[m.hosts[0]]
	var current swarm.Service
	err := testbed.Poll(ctx, convergence, func() (err error) {
		current, _, err = api.ServiceInspectWithRaw(ctx, serviceName, swarm.ServiceInspectOptions{})
		if err == nil && current.UpdateStatus != nil && current.UpdateStatus.State != swarm.UpdateStateCompleted {
			return fmt.Errorf("the last update has the state %q", current.UpdateStatus.State)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	spec := webService(replicas)
	spec.TaskTemplate.ContainerSpec.Image = testbed.WebV2
	begin := time.Now()
	if _, err := api.ServiceUpdate(ctx, current.ID, current.Version, spec, swarm.ServiceUpdateOptions{}); err != nil {
		return nil, err
	}
	return m.timeUntilRunning(ctx, spec, begin)
}

// timeUntilRunning returns the seconds from begin until the API lists all replicas as running with the spec's image.
func (m *many) timeUntilRunning(ctx context.Context, spec swarm.ServiceSpec, begin time.Time) ([]float64, error) {
	ctx, cancel := context.WithTimeout(ctx, slowestChange)
	defer cancel()
	for range notify.NowAndEvery(ctx, listEvery) {
		tasks, err := m.apis[m.hosts[0]].TaskList(ctx, swarm.TaskListOptions{Filters: filters.NewArgs(filters.Arg("service", spec.Name))})
		if err != nil {
			return nil, err
		}
		running := uint64(0)
		for _, t := range tasks {
			if t.Status.State == swarm.TaskStateRunning && t.Spec.ContainerSpec.Image == spec.TaskTemplate.ContainerSpec.Image {
				running++
			}
		}
		if running == *spec.Mode.Replicated.Replicas {
			return []float64{time.Since(begin).Seconds()}, nil
		}
	}
	return nil, fmt.Errorf("wait for the tasks: %w", ctx.Err())
}

// timeWorkerLoss disconnects the worker, and waits until its tasks run on the managers. Then it removes the service.
func (m *many) timeWorkerLoss(ctx context.Context) ([]float64, error) {
	api, worker := m.apis[m.hosts[0]], m.hosts[pairManagers]
	info, err := m.apis[worker].Info(ctx)
	if err != nil {
		return nil, err
	}
	if runsBut(ctx, api, info.Swarm.NodeID) == nil {
		return nil, errors.New("the worker has no tasks")
	}
	begin := time.Now()
	if err := worker.LinkDown(); err != nil {
		return nil, err
	}
	if err := awaitElsewhere(ctx, api, info.Swarm.NodeID); err != nil {
		return nil, err
	}
	took := time.Since(begin)
	if err := errors.Join(worker.Crash(ctx), m.tidy(ctx, api)); err != nil {
		return nil, err
	}
	return []float64{took.Seconds()}, awaitNoContainers(ctx, m.hosts[:pairManagers])
}

func (m *many) writeRate(ctx context.Context) ([]float64, error) {
	if err := pause(ctx, rest); err != nil { // The other cluster may still be removing its services.
		return nil, err
	}
	r, err := m.createServices(ctx, pairWriters, 0)
	if err == nil && r.failed > 0 {
		err = fmt.Errorf("%d requests failed", r.failed)
	}
	return []float64{r.perSecond}, err
}

// timeLeaderLoss disconnects the leader, and waits until a write through another manager succeeds.
func (m *many) timeLeaderLoss(ctx context.Context) ([]float64, error) {
	if err := pause(ctx, rest); err != nil {
		return nil, err
	}
	_, leader, err := m.look(ctx)
	if err != nil {
		return nil, err
	}
	api := m.apis[m.others(pairManagers, leader)[0]]
	begin := time.Now()
	if err := leader.LinkDown(); err != nil {
		return nil, err
	}
	err = firstWrite(ctx, api)
	return []float64{time.Since(begin).Seconds()}, err
}
