package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/compose"
	"shoal/service/deploy/decide"
	"shoal/service/health"
)

// Under compose.ComposeSemantics, a server fails its update if its task exits with 0 and is not restarted, or if a
// published port has become closed. The orchestrator decides that for services with api.ComposeLabel. This file is the
// adapter for the others, whose tasks were created without the label, by release 0.4.0 or from a stack file. It also checks
// the ports of a service with sidecars. It requests the rollback itself, which the managers record as automatic because
// the request has api.DeploymentHeader.

const (
	// openWithin is how long new tasks may take to open a published port after their service has converged. Some health
	// checks pass long before the program listens, for example while a database upgrades its files.
	openWithin = 5 * time.Minute
	// openNewTargetWithin replaces openWithin if the update has changed the port's target, which is probably the mistake.
	openNewTargetWithin = 20 * time.Second
	// answerWithin is how long a deployment repeats a check of the ports for which the nodes give no result.
	answerWithin = 30 * time.Second
	// portsInterval is the time between two questions about a closed port. Each one reaches the nodes.
	portsInterval = time.Second
)

// serverCheck is the state of the checks of one server during a deployment.
type serverCheck struct {
	// oldTasks has the IDs of the tasks that ran before the update, and served has the published ports that they served.
	oldTasks map[string]bool
	served   []swarm.PortConfig
	// closed has the message for each target port that was closed at its last check.
	closed map[uint32]string

	closedSince, unansweredSince, askedAt time.Time
	// failure says why the deployment has requested a rollback, and culprit is the ID of the task that shows it, if any.
	failure, culprit string
}

// beginServerCheck records what a service serves before its update. It returns nil if the service needs no checks.
func (w *waiter) beginServerCheck(ctx context.Context, op Operation) *serverCheck {
	if w.stack.Semantics != compose.ComposeSemantics || w.Detach {
		return nil
	}
	isMarked := api.HasComposeRules(op.service.Spec.Labels)
	nodesCheckPorts := api.HasComposeRules(op.had.Spec.Labels) && op.service.Spec.Labels[api.SidecarsLabel] == ""
	if isMarked && (op.Verb != VerbUpdate || nodesCheckPorts) {
		return nil
	}
	declared := health.IsServer(op.service.Spec)
	if !declared && (op.Verb != VerbUpdate || op.service.Spec.TaskTemplate.ContainerSpec.Healthcheck == nil) {
		return nil
	}
	check := &serverCheck{oldTasks: map[string]bool{}}
	if op.Verb != VerbUpdate {
		return check
	}
	seen, _ := Observe(ctx, w.cluster, op.ID) // If the service cannot be read, its update fails, too.
	if !declared && !health.RunsAsServer(seen.Service, seen.Tasks, time.Now()) {
		return nil
	}
	for _, t := range seen.Tasks {
		if t.Status.State == swarm.TaskStateRunning {
			check.oldTasks[t.ID] = true
		}
	}
	published := publishedTCP(seen.Service.Spec)
	settings, _ := api.ReadSettings(seen.Service.Spec.Labels) // The managers have validated the labels.
	if len(published) == 0 || settings.SkipPortCheck {
		return check
	}
	ports, _ := CheckPorts(ctx, w.cluster, op.ID) // Without an answer, no port is known to be open.
	for _, p := range published {
		if ports.isOpen(p.TargetPort) {
			check.served = append(check.served, p)
		}
	}
	return check
}

// publishedTCP returns the TCP ports that a spec publishes under a fixed number.
func publishedTCP(spec swarm.ServiceSpec) []swarm.PortConfig {
	if spec.EndpointSpec == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(spec.EndpointSpec.Ports), func(p swarm.PortConfig) bool {
		return p.PublishedPort == 0 || cmp.Or(p.Protocol, swarm.PortConfigProtocolTCP) != swarm.PortConfigProtocolTCP
	})
}

// checkServer corrects the result of a server after each observation.
func (w *waiter) checkServer(ctx context.Context, f *decide.Follower, o health.Observation, now time.Time) {
	check := w.servers[f]
	switch {
	case check == nil || !f.Changed() || health.Scheduled(o.Service):
	case check.failure != "" && f.Result == health.RolledBack:
		f.Why, f.Culprit = "rolled back: "+check.failure, check.culprit
	case check.failure != "" && f.Done():
		f.Why = check.failure + "\nthe rollback has not succeeded: " + f.Why
	case check.failure != "" || f.RollingBack():
	case f.Result == health.Failed && f.Failure != nil && f.Failure.Status.State == swarm.TaskStateComplete && !o.Update().Paused():
		f.Why = health.ServerExited // The general message advises a restart policy that would fail the deployment, too.
	default:
		if id := exitedTask(o, w.ended); id != "" {
			w.reject(ctx, f, o, health.ServerExited, id)
		} else if f.Result == health.Succeeded && len(check.served) > 0 {
			w.checkServedPorts(ctx, f, o, now)
		}
	}
}

// exitedTask returns the ID of a task that has exited with 0 during the deployment and is not restarted, or "".
func exitedTask(o health.Observation, ended map[string]bool) string {
	policy := o.Service.Spec.TaskTemplate.RestartPolicy
	if api.HasComposeRules(o.Service.Spec.Labels) || policy == nil || policy.Condition == "" || policy.Condition == swarm.RestartPolicyConditionAny {
		return ""
	}
	for _, t := range o.Tasks {
		if t.Status.State == swarm.TaskStateComplete && t.DesiredState != swarm.TaskStateRemove && t.Labels[api.OneOffLabel] == "" && !ended[t.ID] {
			return t.ID
		}
	}
	return ""
}

// checkServedPorts withholds the success of a service while a port that it served before the update is closed.
func (w *waiter) checkServedPorts(ctx context.Context, f *decide.Follower, o health.Observation, now time.Time) {
	check := w.servers[f]
	if now.Sub(check.askedAt) < portsInterval {
		f.Result = health.Pending
		return
	}
	check.askedAt = now
	ports, err := CheckPorts(ctx, w.cluster, f.ID) // Without an answer, each port keeps its last result.
	problems, timeout := check.closedPorts(o.Service.Spec, ports)
	if len(problems) == 0 {
		if err != nil || check.lacksResult(o.Service.Spec, ports) {
			w.awaitPortResult(f, now)
		}
		return
	}
	check.closedSince = health.Since(check.closedSince, true, now)
	settings, _ := api.ReadSettings(o.Service.Spec.Labels) // The managers have validated the labels.
	isNew := func(t swarm.Task) bool { return t.Status.State == swarm.TaskStateRunning && !check.oldTasks[t.ID] }
	if slices.ContainsFunc(o.Tasks, isNew) && now.Sub(check.closedSince) < cmp.Or(settings.StartTimeout, timeout) {
		f.Result, f.Frame.Note = health.Pending, "waiting for a task to listen on the published ports"
		return
	}
	w.reject(ctx, f, o, strings.Join(problems, "\n"), "")
}

// lacksResult reports whether the nodes gave no result for a port that was served before the update.
func (c *serverCheck) lacksResult(spec swarm.ServiceSpec, ports Ports) bool {
	return slices.ContainsFunc(publishedTCP(spec), func(p swarm.PortConfig) bool {
		wasServed := slices.ContainsFunc(c.served, func(was swarm.PortConfig) bool { return was.PublishedPort == p.PublishedPort })
		return wasServed && slices.Contains(ports.unchecked, p.TargetPort)
	})
}

// awaitPortResult withholds the success of a service whose ports could not be checked. After answerWithin it only warns,
// because a missing answer is no reason to roll back.
func (w *waiter) awaitPortResult(f *decide.Follower, now time.Time) {
	w.servers[f].unansweredSince = health.Since(w.servers[f].unansweredSince, true, now)
	if now.Sub(w.servers[f].unansweredSince) < answerWithin {
		f.Result, f.Frame.Note = health.Pending, "waiting for the nodes to check the published ports"
		return
	}
	w.warn("service " + f.Service.Spec.Name + ": cannot check whether the new tasks listen on the published ports: the nodes gave no result")
}

// closedPorts records the result of a check. It describes the ports that were served before the update and are closed
// now, and returns how long new tasks may take to open them.
func (c *serverCheck) closedPorts(spec swarm.ServiceSpec, ports Ports) (problems []string, timeout time.Duration) {
	timeout = openWithin
	closed := map[uint32]string{}
	for _, p := range publishedTCP(spec) {
		i := slices.IndexFunc(c.served, func(was swarm.PortConfig) bool { return was.PublishedPort == p.PublishedPort })
		note := cmp.Or(ports.Closed[p.TargetPort], c.closed[p.TargetPort])
		if i < 0 || note == "" || ports.isOpen(p.TargetPort) {
			continue
		}
		closed[p.TargetPort] = note
		problems = append(problems, fmt.Sprintf("published port %d was served before the update, but %s", p.PublishedPort, note))
		if c.served[i].TargetPort != p.TargetPort {
			timeout = openNewTargetWithin
		}
	}
	c.closed = closed
	return problems, timeout
}

// reject fails a service. It rolls the service back if its update settings ask for that, and if its previous version ran.
func (w *waiter) reject(ctx context.Context, f *decide.Follower, o health.Observation, why, culprit string) {
	f.Result, f.Why, f.Culprit, f.Converged = health.Failed, why, culprit, false
	config := o.Service.Spec.UpdateConfig
	if len(w.servers[f].oldTasks) == 0 || config == nil || config.FailureAction != swarm.UpdateFailureActionRollback {
		return
	}
	var rollback string
	err := Retry(func() error {
		now, err := w.cluster.ServiceWithReason(ctx, f.ID)
		if err != nil {
			return err
		}
		if specsDiffer(now.Spec, o.Service.Spec) {
			return errors.New("the service was changed in the meantime")
		}
		_, rollback, err = w.cluster.UpdateService(ctx, dockerAPIVersion, now.Service, swarm.ServiceUpdateOptions{Rollback: "previous"})
		return err
	})
	if err != nil {
		f.Why += "\ncannot roll back: " + err.Error()
		return
	}
	w.servers[f].failure, w.servers[f].culprit = why, culprit
	f.Rollout = health.NewRollout(f.Service.Spec.Name, health.Change{Changed: true, Rollout: rollback, FailedBefore: w.ended})
}
