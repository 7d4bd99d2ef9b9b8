package docker

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

// The containers of a task's pre_start hooks are created and removed together with the task's container. Their states
// are the only record of the progress, so a restart of the daemon neither repeats nor interrupts a hook. Only one of a
// task's containers runs at a time, so they all have the task's IP addresses.

// preStarts runs pre_start hooks. It remembers which containers have hooks, so that all others need no additional
// requests. The worker creates or lists a container before it does anything else with it.
type preStarts struct {
	conn        *Connection
	signals     *signals
	files       *TaskFiles
	byContainer sync.Map // from the ID of a task's container to the names of the containers of its hooks
}

func (p *preStarts) note(id string, labels map[string]string) {
	if names := preStartNames(labels); names != nil {
		p.byContainer.Store(id, names)
	}
}

func (p *preStarts) of(id string) []string {
	found, _ := p.byContainer.Load(id)
	names, _ := found.([]string)
	return names
}

// create creates the containers of the hooks that run before the container id. It is idempotent.
func (p *preStarts) create(
	ctx context.Context, c *client.Client, s *api.NodeState, a *api.Assignment, cc *compiled, id string,
) error {
	hooks := api.PreStart.Hooks(a.Revision.Spec.Labels)
	if len(hooks) == 0 {
		return nil
	}
	p.note(id, cc.config.Labels)
	created, err := c.ContainerInspect(ctx, id)
	if err != nil {
		return translateError(err)
	}
	create := func(name string, hook api.LifecycleHook) error {
		config, err := preStartConfig(cc.config, hook, s, a)
		if err != nil {
			return err
		}
		host := withLegacyMounts(preStartHostConfig(cc.host, &created, hook), c.ClientVersion())
		firstNetwork := cc.networks[:min(1, len(cc.networks))]
		_, err = createContainer(ctx, c, name, config, host, endpoints(firstNetwork))
		if err != nil && !errdefs.IsConflict(err) {
			return translateError(err)
		}
		if err := connectNetworks(ctx, c, name, cc.networks); err != nil || !startsLater(a.Task) {
			return err
		}
		return preflight(ctx, c, name, a.Revision.Spec.TaskTemplate.ContainerSpec.Mounts)
	}
	for i, name := range p.of(id) {
		if err := create(name, hooks[i]); err != nil {
			return fmt.Errorf("%s: %w", api.PreStart.HookName(i), err)
		}
	}
	return nil
}

// preStartProgress describes the first of a task's hooks that has not succeeded.
type preStartProgress struct {
	index   int // index is the number of hooks if all have succeeded.
	running bool
	failure string
	hook    *task.Container // hook is nil if all hooks have succeeded, or one has failed.
}

// progressOf looks for the last hook that was started, because "docker container prune" may have removed earlier ones.
func (p *preStarts) progressOf(ctx context.Context, c *client.Client, names []string) (preStartProgress, error) {
	var next *task.Container
	for i, name := range slices.Backward(names) {
		failed := func(why string) (preStartProgress, error) {
			return preStartProgress{index: i, failure: api.PreStart.HookName(i) + ": " + why}, nil
		}
		in, err := c.ContainerInspect(ctx, name)
		if errdefs.IsNotFound(err) {
			return failed("its container was removed outside of shoal")
		}
		if err != nil {
			return preStartProgress{}, translateError(err)
		}
		switch hook := observed(&in); {
		case hook.Phase == task.Running:
			return preStartProgress{index: i, running: true, hook: hook}, nil
		case hook.Error != "":
			return failed(hook.Error)
		case hook.Phase == task.Created:
			next = hook
		case hook.ExitCode != 0 && hook.OOMKilled:
			return failed("OOM killed")
		case hook.ExitCode != 0:
			output := lastOutput(ctx, c, in.ID)
			filter := p.files.outputFilter(ctx, hookOwner(in.Config.Labels))
			return failed(hookExit(hook.ExitCode, output.filtered(filter)))
		case p.signals.to(in.ID):
			return failed("its container was stopped before it had finished")
		default:
			return preStartProgress{index: i + 1, hook: next}, nil
		}
	}
	return preStartProgress{hook: next}, nil
}

// lastOutput returns the end of a container's log, or nothing if its log driver cannot be read.
func lastOutput(ctx context.Context, c *client.Client, id string) (output outputTail) {
	logs, err := c.ContainerLogs(ctx, id, container.LogsOptions{ShowStdout: true, ShowStderr: true, Tail: "5"})
	if err != nil {
		return nil
	}
	defer logs.Close()
	_, _ = stdcopy.StdCopy(&output, &output, logs) // A part of the output is better than none.
	return output
}

// observe adds the state of the hooks to a container that has not started yet.
func (p *preStarts) observe(ctx context.Context, c *client.Client, out *task.Container) error {
	if out.Phase != task.Created || out.Error != "" {
		return nil
	}
	progress, err := p.progressOf(ctx, c, p.of(out.ID))
	out.HookRuns, out.Error = progress.running, progress.failure
	out.Hook = progress.hook
	return err
}

// startNextHook returns nil if the container id may start. Otherwise, it starts the next pre_start hook, and returns
// task.ErrHookStarted.
func (p *preStarts) startNextHook(ctx context.Context, id string) error {
	names := p.of(id)
	if len(names) == 0 {
		return nil
	}
	c, err := p.conn.engine(ctx)
	if err != nil {
		return err
	}
	// As in Compose, the hooks do not run again if the same container is restarted.
	if in, err := c.ContainerInspect(ctx, id); err != nil || observed(&in).Phase != task.Created {
		return translateError(err)
	}
	progress, err := p.progressOf(ctx, c, names)
	switch {
	case err != nil || progress.index == len(names):
		return err
	case progress.failure != "":
		return refuse("%s", progress.failure)
	case progress.running:
		return task.ErrHookStarted
	}
	if err := c.ContainerStart(ctx, names[progress.index], container.StartOptions{}); err != nil {
		return fmt.Errorf("%s: %w", api.PreStart.HookName(progress.index), translateError(err))
	}
	return task.ErrHookStarted
}

// stop stops the hook that runs before the container id, if there is one.
func (p *preStarts) stop(ctx context.Context, c *client.Client, id string) error {
	for _, name := range p.of(id) {
		if err := c.ContainerStop(ctx, name, container.StopOptions{}); err != nil && !errdefs.IsNotFound(err) {
			return err
		}
	}
	return nil
}

// remove removes the containers of the hooks of the container id. The volumes that they share with it stay.
func (p *preStarts) remove(ctx context.Context, c *client.Client, id string) error {
	for _, name := range p.of(id) {
		err := c.ContainerRemove(ctx, name, container.RemoveOptions{RemoveVolumes: true, Force: true})
		if err != nil && !errdefs.IsNotFound(err) {
			return err
		}
	}
	p.byContainer.Delete(id)
	return nil
}

// list marks the tasks of which a hook runs, and removes the hooks of tasks that have no container.
func (p *preStarts) list(ctx context.Context, listed []container.Summary, tasks []task.Container) {
	for _, found := range listed {
		p.note(found.ID, found.Labels)
		owner := hookOwner(found.Labels)
		if owner == "" {
			continue
		}
		if i := slices.IndexFunc(tasks, func(c task.Container) bool { return c.TaskID == owner }); i >= 0 {
			tasks[i].HookRuns = tasks[i].HookRuns || phase(found.State) == task.Running
			continue
		}
		_ = p.conn.do(ctx, func(c *client.Client) error { // After an error, the next list tries again.
			return c.ContainerRemove(ctx, found.ID, container.RemoveOptions{RemoveVolumes: true, Force: true})
		})
	}
}
