package manage

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	dockerclient "github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/health"
)

const (
	// PollEvery is the polling interval. It is short enough for a smooth progress display, and long enough
	// not to overload the managers.
	PollEvery = 100 * time.Millisecond
	// nodesEvery is longer: there are many nodes, and only whether they are down matters.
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
	// Show receives the progress about ten times a second.
	Show func(health.Frame) error
	// OnCrashLoop receives one report if tasks fail repeatedly outside an update. The wait continues.
	OnCrashLoop func(report string)
	// EndsOnCrashLoop makes such failures the result of the wait.
	EndsOnCrashLoop bool
	// IsAfterRepair is set if the tasks have got other data, so that only failures during the wait count.
	IsAfterRepair bool
	// EndsWithoutTasks ends the wait with a warning if the service gets no tasks.
	EndsWithoutTasks bool
}

// UnplaceableError is the error that Wait returns if tasks of a service could not be scheduled on any node
// for longer than the limit health.UnplaceableFor.
type UnplaceableError struct{ Service string }

// Error implements error.
func (e UnplaceableError) Error() string {
	return fmt.Sprintf("tasks without a node; they start as soon as there is one: see 'shoal service explain %s'", e.Service)
}

// Wait polls the state of a service and passes it to the progress tracker in the parameter "watch", until the
// service has converged or its update has failed. If ctx is canceled first, Wait returns ctx.Err(), and the
// cluster continues the update.
func (c Client) Wait(ctx context.Context, id, name string, watch *health.Watch, options WaitOptions) error {
	look := options.Observe
	if look == nil {
		look = func(ctx context.Context, id string) (health.Observation, error) {
			return observe.Service(ctx, c.Cluster, id)
		}
	}
	poll := time.NewTicker(PollEvery)
	defer poll.Stop()
	var (
		nodes    map[string]bool
		nodesAt  time.Time
		answered = time.Now()
		stuck    time.Time // stuck is the time since which tasks have been unschedulable, or zero.
		idle     time.Time // idle is the time since which the service has had no task that is meant to run, or zero.
		earlier  map[string]bool
	)
	for {
		if time.Since(nodesAt) >= nodesEvery {
			if down, err := c.downNodes(ctx); err == nil {
				nodes, nodesAt = down, time.Now()
			}
		}
		seen, err := look(ctx, id)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case dockerclient.IsErrConnectionFailed(err) && time.Since(answered) < UnreachableFor:
		case err != nil:
			return err
		default:
			answered = time.Now()
			seen = watch.Own(seen)
			seen.Down = nodes
			frame, done, result := watch.Observe(seen, answered)
			stuck = health.Since(stuck, !watch.Converged() && health.LacksNode(seen), answered)
			if !done && !stuck.IsZero() && answered.Sub(stuck) >= health.UnplaceableFor {
				result = UnplaceableError{Service: name}
			}
			if options.IsAfterRepair && earlier == nil {
				earlier = taskIDs(seen)
			}
			if options.EndsWithoutTasks {
				idle = health.Since(idle, !done && !slices.ContainsFunc(seen.Tasks, isWanted), answered)
				if !idle.IsZero() && answered.Sub(idle) >= noTasksFor {
					c.warn(fmt.Sprintf("service %s gets no tasks: see 'shoal service explain %[1]s'", name))
					return nil
				}
			}
			crashes := !seen.Update().InProgress() && health.InCrashLoop(withoutTasks(seen, earlier))
			if crashes && result == nil && options.EndsOnCrashLoop {
				result = errKeepsFailing
			}
			crashes = crashes && options.OnCrashLoop != nil
			if result != nil || crashes {
				frame = frame.WithoutErrors()
			}
			if options.Show != nil {
				if err := options.Show(frame); err != nil {
					return fmt.Errorf("show progress: %w", err)
				}
			}
			switch {
			case result != nil:
				return c.report(ctx, name, seen, result)
			case done:
				c.warn(observe.TaskWarnings(ctx, c.Cluster, seen.Service)...)
				return nil
			case crashes:
				options.OnCrashLoop(c.report(ctx, name, seen, errCrashLoop).Error())
				options.OnCrashLoop = nil
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-poll.C:
		}
	}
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
