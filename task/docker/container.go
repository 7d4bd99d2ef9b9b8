package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/versions"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

// cleanupTimeout is the timeout for removing a container whose setup failed. The removal runs even if the
// container's task was canceled.
const cleanupTimeout = 10 * time.Second

// Executor takes the containers of tasks from their creation to their removal. It implements task.Executor.
type Executor struct {
	cfg       Config
	conn      *Connection
	images    *Images
	networks  *Networks
	ports     *Ports
	volumes   *LocalVolumes
	files     *TaskFiles
	projects  *projectMounts
	logs      *Logs
	writers   *PlainWriters
	copies    *copyLocks
	preStarts *preStarts
	probes    *probes
	signals   *signals
	ends      *containerExits
}

// List implements task.Executor.
func (e *Executor) List(ctx context.Context, clusterID string) ([]task.Container, error) {
	withFiles, withResolver := e.files.secrets.begin(), e.files.resolvers.begin()
	e.projects.store.BeginCollect()
	found, err := e.conn.find(ctx, labelCluster+"="+clusterID)
	if err != nil {
		return nil, err
	}
	var cs []task.Container
	for _, c := range found {
		if id := c.Labels[labelTaskID]; id != "" {
			cs = append(cs, task.Container{
				ID: c.ID, TaskID: id, Phase: phase(c.State), Health: listedHealth(c.Status), Writes: writtenVolumes(c.Mounts),
			})
		}
	}
	has := func(taskID string) bool {
		return slices.ContainsFunc(cs, func(c task.Container) bool { return c.TaskID == taskID })
	}
	e.files.secrets.sweep(withFiles, has)
	e.files.resolvers.sweep(withResolver, has)
	e.volumes.Mounts.Start(e.volumes.pathsToCheck(found)...)
	e.projects.collect(found)
	e.logs.sweepLogProbes(ctx, found)
	e.preStarts.list(ctx, found, cs)
	return cs, nil
}

// Inspect implements task.Executor.
func (e *Executor) Inspect(ctx context.Context, id string) (*task.Container, error) {
	out, in, ready, err := e.inspect(ctx, id)
	switch {
	case err == nil:
		e.probes.applyResult(out, ready)
		e.probes.ports.addFindings(ctx, out, in, ready)
		e.probes.routes.addFindings(ctx, out, in, ready)
		e.probes.nameOtherPorts(out)
		e.probes.sockets.addFindings(out)
		if out.Phase == task.Exited && in != nil {
			e.projects.store.Exited(mountSources(in.Mounts))
		}
	case errdefs.IsNotFound(err):
		e.probes.end(id)
		// A hook must not outlive its task. After an error, the next list of containers removes it.
		_ = e.conn.do(ctx, func(c *client.Client) error { return e.preStarts.remove(ctx, c, id) })
		e.copies.forget(id)
	}
	return out, err
}

// inspect returns the state of a container, the engine's response if there was one, and the container's
// readiness condition. The condition is nil if the container has none.
func (e *Executor) inspect(ctx context.Context, id string) (*task.Container, *container.InspectResponse, condition, error) {
	c, err := e.conn.engine(ctx)
	if err != nil {
		return nil, nil, nil, err
	}
	in, err := e.copies.inspectDuringCopy(ctx, c, id)
	if err != nil {
		err = translateError(err)
		if out := e.ends.get(id); out != nil && errdefs.IsUnavailable(err) {
			out.Signalled = e.signals.to(id)
			return out, nil, nil, nil
		}
		return nil, nil, nil, err
	}
	// The container is being removed, so the engine has killed it. The exit code from that kill must not be
	// reported as the task's result.
	if in.State != nil && in.State.Status == container.StateRemoving {
		return nil, nil, nil, &engineError{text: "container " + id + " is being removed", kind: errdefs.ErrNotFound}
	}
	out := observed(&in)
	if in.State != nil && in.State.Health != nil {
		out.HealthOutput = lastHealthOutput(in.State.Health.Log, e.files.outputFilter(ctx, out.TaskID))
	}
	if err := e.preStarts.observe(ctx, c, out); err != nil {
		return nil, nil, nil, err
	}
	if out.Health == task.Unhealthy && e.copies.get(id).blockedLastCheck(in.State.Health.Log) {
		out.Health = task.Starting // The container's health is unknown until the next health check.
	}
	out.Signalled = e.signals.to(id)
	if err := e.conn.explainExit(ctx, c, &in, out); err != nil {
		return nil, nil, nil, err
	}
	return out, &in, e.probes.conditionOf(c, &in), nil
}

// Create implements task.Executor.
func (e *Executor) Create(ctx context.Context, s *api.NodeState, a *api.Assignment) (id string, warnings []api.Note, err error) {
	c, err := e.conn.engine(ctx)
	if err != nil {
		return "", nil, err
	}
	names, err := e.networks.ensureNetworks(ctx, c, s, a)
	if err != nil {
		return "", nil, err
	}
	cc, err := compile(s, a, names, e.cfg.DNS, c.ClientVersion())
	if err != nil {
		return "", nil, err
	}
	if err := e.volumes.checkMounts(ctx, cc.host.Mounts...); err != nil {
		return "", nil, err
	}
	if cc.config.Image, err = e.images.imageFor(ctx, c, a.Revision); err != nil {
		return "", nil, err
	}
	if err := e.limitOpenFiles(ctx, c, cc); err != nil {
		return "", nil, err
	}
	if err := e.ports.checkPorts(ctx, s, a, cc); err != nil {
		return "", nil, err
	}
	if len(cc.networks) > 0 {
		made, err := e.ports.choosePorts(ctx, s, cc)
		if err != nil {
			return "", nil, err
		}
		defer made()
	}
	defer e.files.secrets.created(a.Task.ID)
	defer e.files.resolvers.created(a.Task.ID)
	labelled, err := e.files.mount(ctx, s, a, cc.host)
	if err != nil {
		return "", nil, err
	}
	hidden, release, err := e.projects.mount(ctx, s, a, cc.host)
	defer release()
	if err != nil {
		return "", nil, err
	}
	if err := e.keepImageVolumes(ctx, c, s, a, cc); err != nil {
		return "", nil, err
	}
	atCreate := cc.networks
	if len(atCreate) > 1 && versions.LessThan(c.ClientVersion(), severalNetworks) {
		atCreate = atCreate[:1]
	}
	if err := volumesInScope(ctx, c, a.Scope, cc.host.Mounts); err != nil {
		return "", nil, err
	}
	if cc.host.Mounts, err = applyVolumeOptions(ctx, c, cc.host.Mounts); err != nil {
		return "", nil, err
	}
	otherOptions, err := volumeWarnings(ctx, c, cc.host.Mounts)
	if err != nil {
		return "", nil, err
	}
	created, err := e.mountGate(a, cc.host)
	if err != nil {
		return "", nil, err
	}
	defer created()
	made, err := e.logs.createWithLogs(ctx, cc.host.LogConfig, s.TaskDefaults.LogDriver, func(logs container.LogConfig) (container.CreateResponse, error) {
		logs, err := e.logs.rotated(ctx, c, cc.config, logs)
		if err != nil {
			return container.CreateResponse{}, err
		}
		cc.host.LogConfig = logs
		return createContainer(ctx, c, cc.name, cc.config, withLegacyMounts(cc.host, c.ClientVersion()), endpoints(atCreate))
	})
	id, known := made.ID, false
	warnings = slices.Concat(
		api.NewNotes(api.ReasonVolumeOptions, otherOptions...),
		api.NewNotes(api.ReasonEngineWarning, made.Warnings...),
		hidden,
	)
	if errdefs.IsConflict(err) {
		if id, err = e.ownContainer(ctx, cc.name, a.Task.ID, err); err == nil {
			known = true
		}
	}
	if err != nil {
		return "", nil, translateError(err)
	}
	rest := cc.networks[len(atCreate):]
	if known {
		rest = cc.networks // an earlier Create call may have been interrupted before it connected the networks
	}
	err = connectNetworks(ctx, c, id, rest)
	if err == nil {
		err = e.files.addOwnName(a, id, cc.config, cc.host.Mounts)
	}
	if err == nil && len(labelled) > 0 {
		err = labelFiles(ctx, c, id, a.Task.ID, labelled)
	}
	if err == nil && startsLater(a.Task) {
		err = preflight(ctx, c, id, a.Revision.Spec.TaskTemplate.ContainerSpec.Mounts)
	}
	if err == nil {
		err = e.preStarts.create(ctx, c, s, a, cc, id)
	}
	if err != nil {
		// Remove the container here, because the caller gets only an error and never learns the container's ID.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		_ = e.preStarts.remove(ctx, c, id)
		_ = c.ContainerRemove(ctx, id, container.RemoveOptions{RemoveVolumes: true, Force: true})
		return "", nil, err
	}
	return id, warnings, nil
}

// ownContainer resolves a container name conflict. It returns the ID of the existing container if that
// container belongs to the same task, which happens when an earlier call created the container but the
// engine's response was lost.
func (e *Executor) ownContainer(ctx context.Context, name, taskID string, conflict error) (string, error) {
	found, err := e.conn.find(ctx, labelTaskID+"="+taskID)
	if err != nil {
		return "", err
	}
	for _, c := range found {
		for _, n := range c.Names {
			if strings.TrimPrefix(n, "/") == name {
				return c.ID, nil
			}
		}
	}
	return "", conflict
}

// connectNetworks connects a container to each of the given networks that it is not connected to yet.
func connectNetworks(ctx context.Context, c *client.Client, id string, to []attachment) error {
	if len(to) == 0 {
		return nil
	}
	in, err := c.ContainerInspect(ctx, id)
	if err != nil {
		return translateError(err)
	}
	for _, at := range to {
		if in.NetworkSettings != nil && in.NetworkSettings.Networks[at.name] != nil {
			continue
		}
		if err := c.NetworkConnect(ctx, at.name, id, at.settings()); err != nil {
			return fmt.Errorf("connect to network %s: %w", at.name, translateError(err))
		}
	}
	return nil
}

func endpoints(to []attachment) *network.NetworkingConfig {
	if len(to) == 0 {
		return nil
	}
	cfg := &network.NetworkingConfig{EndpointsConfig: map[string]*network.EndpointSettings{}}
	for _, at := range to {
		cfg.EndpointsConfig[at.name] = at.settings()
	}
	return cfg
}

// Start implements task.Executor.
func (e *Executor) Start(ctx context.Context, id string) error {
	release, err := e.projects.activate(ctx, id)
	defer release()
	if err != nil {
		return err
	}
	if err := e.preStarts.startNextHook(ctx, id); err != nil {
		return err
	}
	err = e.conn.do(ctx, func(c *client.Client) error {
		return c.ContainerStart(ctx, id, container.StartOptions{})
	})
	if err != nil && e.files.secrets.lost(err) {
		return &engineError{text: "its secrets and configs were in memory, and were lost when the host restarted", kind: errdefs.ErrFailedPrecondition}
	}
	if err != nil {
		return e.ports.addPortOwner(ctx, id, err)
	}
	return nil
}

// Stop implements task.Executor. The engine uses the stop signal and grace period that are configured on the
// container.
func (e *Executor) Stop(ctx context.Context, id string) error {
	defer e.copies.interrupt(id)()
	return e.conn.do(ctx, func(c *client.Client) error {
		if err := e.preStarts.stop(ctx, c, id); err != nil {
			return err
		}
		return c.ContainerStop(ctx, id, stopOptions(ctx, c, id))
	})
}

// Remove implements task.Executor.
func (e *Executor) Remove(ctx context.Context, id string) error {
	defer e.copies.interrupt(id)()
	return e.conn.do(ctx, func(c *client.Client) error {
		in, err := c.ContainerInspect(ctx, id)
		if err != nil {
			return err
		}
		e.writers.recordCompanionsOf(ctx, c, &in)
		if err := e.preStarts.remove(ctx, c, id); err != nil {
			return err
		}
		if err := c.ContainerRemove(ctx, id, container.RemoveOptions{RemoveVolumes: !hasDataToKeep(&in), Force: true}); err != nil {
			return err
		}
		if in.ContainerJSONBase != nil && in.HostConfig != nil {
			removeOptionVolumes(ctx, c, in.HostConfig.Mounts)
		}
		e.probes.end(id)
		e.copies.forget(id)
		if in.Config != nil {
			e.files.secrets.drop(in.Config.Labels[labelTaskID])
			e.files.resolvers.drop(in.Config.Labels[labelTaskID])
		}
		return nil
	})
}
