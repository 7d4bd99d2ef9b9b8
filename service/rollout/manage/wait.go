package manage

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	dockerclient "github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/health"
)

const (
	// nodesEvery limits how often the nodes are read: there are many, and only whether they are down matters.
	nodesEvery = 2 * time.Second
	// UnreachableFor is how long the daemon may be unreachable, for example while it restarts.
	UnreachableFor = 15 * time.Second
	// noTasksFor is how long the orchestrator may need to create the tasks of a service.
	noTasksFor = 10 * time.Second
)

// WaitOptions control Wait. All fields are optional.
type WaitOptions struct {
	// Observe returns the state of the service. The default is observe.Service.
	Observe func(ctx context.Context, id string) (health.Observation, error)
	// Show receives the progress after changes, and every second of the monitor period.
	Show func(health.Frame) error
	// OnCrashLoop receives one report if tasks fail repeatedly outside an update. The wait continues.
	OnCrashLoop func(report string)
	// EndsOnCrashLoop makes such failures the result of the wait.
	EndsOnCrashLoop bool
	// IsAfterRepair is set if the tasks have got other data, so that only failures during the wait count.
	IsAfterRepair bool
	// EndsWithoutTasks ends the wait with a warning if the service gets no tasks.
	EndsWithoutTasks bool
	// Watches makes the wait end as soon as the service is ready, and takes over the rest of its monitor period.
	Watches *Watches
}

// UnplaceableError is the error that Wait returns if tasks of a service could not be scheduled on any node
// for longer than the limit health.UnplaceableFor.
type UnplaceableError struct{ Service string }

// Error implements error.
func (e UnplaceableError) Error() string {
	return fmt.Sprintf("tasks without a node; they start as soon as there is one: see 'shoal service explain %s'", e.Service)
}

// Wait reads the state of a service after each change, and passes it to the progress tracker in the parameter "watch", until the
// service has converged or its update has failed. If ctx is canceled first, Wait returns ctx.Err(), and the
// cluster continues the update.
func (c Client) Wait(ctx context.Context, id, name string, watch *health.Watch, options WaitOptions) error {
	w := &waiter{Client: c, id: id, name: name, watch: watch, options: options}
	if options.Watches != nil {
		return options.Watches.awaitReady(ctx, w)
	}
	changes := c.Cluster.Changes()
	for {
		if isDone, err := w.look(ctx, changes); isDone || err != nil {
			return err
		}
		if !changes.WaitUntil(ctx, w.due) {
			return ctx.Err()
		}
	}
}

// waiter is the state of the wait for one service.
type waiter struct {
	Client
	id, name string
	watch    *health.Watch
	options  WaitOptions

	nodes   map[string]bool
	nodesAt time.Time
	due     time.Time // due is when the service must be evaluated again even if nothing changes, or zero.
	stuck   time.Time // stuck is the time since which tasks have been unschedulable, or zero.
	idle    time.Time // idle is the time since which the service has had no task that is meant to run, or zero.
	earlier map[string]bool
}

// look reads the state of the service once.
func (w *waiter) look(ctx context.Context, changes *client.Changes) (isDone bool, err error) {
	w.due = w.nodesAt.Add(nodesEvery) // The change may be that of a node.
	if !time.Now().Before(w.due) {
		w.due = time.Time{}
		if down, err := w.downNodes(ctx); err == nil {
			w.nodes, w.nodesAt = down, time.Now()
		}
	}
	seen, err := w.observe(ctx)
	switch {
	case ctx.Err() != nil:
		return false, ctx.Err()
	case dockerclient.IsErrConnectionFailed(err) && changes.Failed() < UnreachableFor:
		return false, nil
	case err != nil:
		return false, err
	}
	seen = w.watch.Own(seen)
	seen.Down = w.nodes
	return w.evaluate(ctx, seen, time.Now())
}

// nextTimer returns when the progress or the result changes through time alone, or the zero time.
func (w *waiter) nextTimer(frame health.Frame, now time.Time) time.Time {
	timers := []time.Time{w.watch.GivesUpAt(now)}
	if !frame.VerifiedAt.IsZero() {
		timers = append(timers, frame.VerifiedAt.Add(time.Second-frame.Remaining)) // The countdown shows its next second.
	}
	if !w.stuck.IsZero() {
		timers = append(timers, w.stuck.Add(health.UnplaceableFor))
	}
	if !w.idle.IsZero() {
		timers = append(timers, w.idle.Add(noTasksFor))
	}
	return client.Earliest(timers...)
}

func (w *waiter) observe(ctx context.Context) (health.Observation, error) {
	if w.options.Observe != nil {
		return w.options.Observe(ctx, w.id)
	}
	return observe.Service(ctx, w.Cluster, w.id)
}

func (w *waiter) evaluate(ctx context.Context, seen health.Observation, now time.Time) (isDone bool, err error) {
	frame, done, result := w.watch.Observe(seen, now)
	w.stuck = health.Since(w.stuck, !w.watch.Converged() && health.LacksNode(seen), now)
	if !done && !w.stuck.IsZero() && now.Sub(w.stuck) >= health.UnplaceableFor {
		result = UnplaceableError{Service: w.name}
	}
	if w.options.IsAfterRepair && w.earlier == nil {
		w.earlier = taskIDs(seen)
	}
	if w.options.EndsWithoutTasks {
		w.idle = health.Since(w.idle, !done && !slices.ContainsFunc(seen.Tasks, isWanted), now)
		if !w.idle.IsZero() && now.Sub(w.idle) >= noTasksFor {
			w.warn(fmt.Sprintf("service %s gets no tasks: see 'shoal service explain %[1]s'", w.name))
			return true, nil
		}
	}
	w.due = client.Earliest(w.due, w.nextTimer(frame, now))
	crashes := !seen.Update().InProgress() && health.InCrashLoop(withoutTasks(seen, w.earlier))
	if crashes && result == nil && w.options.EndsOnCrashLoop {
		result = errKeepsFailing
	}
	crashes = crashes && w.options.OnCrashLoop != nil
	if result != nil || crashes {
		frame = frame.WithoutErrors()
	}
	if w.options.Show != nil {
		if err := w.options.Show(frame); err != nil {
			return false, fmt.Errorf("show progress: %w", err)
		}
	}
	switch {
	case result != nil:
		return true, w.report(ctx, w.name, seen, result)
	case done:
		w.warn(observe.TaskWarnings(ctx, w.Cluster, seen.Service)...)
	case crashes:
		w.options.OnCrashLoop(w.report(ctx, w.name, seen, errCrashLoop).Error())
		w.options.OnCrashLoop = nil
	}
	return done, nil
}

func isWanted(t swarm.Task) bool {
	return t.DesiredState == swarm.TaskStateRunning || t.DesiredState == swarm.TaskStateReady
}

func taskIDs(seen health.Observation) map[string]bool {
	ids := map[string]bool{}
	for _, t := range seen.Tasks {
		ids[t.ID] = true
	}
	return ids
}

func withoutTasks(seen health.Observation, ids map[string]bool) health.Observation {
	seen.Tasks = slices.DeleteFunc(slices.Clone(seen.Tasks), func(t swarm.Task) bool { return ids[t.ID] })
	return seen
}

// withBeforeOutput appends the output of a failed pre-update command to the error of an update.
func (c Client) withBeforeOutput(ctx context.Context, seen health.Observation, err error) error {
	id := seen.Update().Reason.Task
	if id == "" {
		return err
	}
	t, _, gone := c.Docker.TaskInspectWithRaw(ctx, id)
	if gone != nil {
		return err
	}
	lines := observe.LastOutput(ctx, c.Docker, t, observe.BeforeLines)
	if len(lines) == 0 {
		return err
	}
	return fmt.Errorf("%w\n%s\nto see the command's full output, run: shoal service logs %s", err, strings.Join(lines, "\n"), id)
}

// downNodes returns the IDs of the nodes that are down.
func (c Client) downNodes(ctx context.Context) (map[string]bool, error) {
	nodes, err := c.Docker.NodeList(ctx, swarm.NodeListOptions{})
	down := map[string]bool{}
	for _, n := range nodes {
		if n.Status.State == swarm.NodeStateDown {
			down[n.ID] = true
		}
	}
	return down, err
}
