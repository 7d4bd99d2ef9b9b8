package services

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	// reportTime is how long it takes without faults until a waiting command can know of an event on a node.
	reportTime = time.Second
	// detectionTime is how long the leader may believe that a lost node still runs its tasks.
	detectionTime = 20 * time.Second
	// commandTimeout is how long the operator waits for a command. A crash loop keeps some commands waiting forever.
	commandTimeout = 40 * time.Second
)

// change is a command that changes a service, and waits until the service has converged.
type change struct {
	service string
	args    []string
	// asked reports whether a spec has what the command asks for. It must be false for the spec before the command.
	asked func(*swarm.ServiceSpec) bool
}

// run runs the command of a change, and checks that a reported success is true. It adds --detach if the step has "detach".
func (a *area) run(r *play.Run, step story.Args, c change) {
	args := slices.Clone(c.args)
	if step.Bool("detach") {
		args = slices.Insert(args, 2, "--detach")
	}
	stateBefore := r.State()
	before, existed := stateBefore.Services.One(store.ByName, c.service)
	outcome := shoal(r, args...)
	if !outcome.OK() || existed && c.asked(&before.Spec) {
		return
	}
	serving := r.CheckServingAfter(stateBefore, c.service)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.update(r)
	s := a.service(c.service)
	if a.changesSince(c.service, outcome.Began) > 1 || r.Facts.HeldSince(outcome.Began, play.Fact{Kind: play.StateReplaced}) {
		return
	}
	if serving == nil && s.Service != nil {
		serving = a.checkListening(s.Service, outcome.Began)
	}
	line := strings.Join(args, " ")
	switch {
	case step.Bool("detach") && existed: // The update may have been rolled back already.
	case s.Service == nil || !c.asked(&s.Spec):
		r.Violationf("success", "%q exited with 0, but the service does not have the requested spec", line)
	case step.Bool("detach") || a.isUnsteady(r, c.service):
	case serving != nil:
		r.Violationf("success", "%q exited with 0, but %v", line, serving)
	default:
		r.Reach("checked: a command reported success")
	}
}

// checkListening returns an error if a task that was created since a time does not accept connections, although all
// earlier tasks of its service did, on the same ports. play.CheckServing cannot know that, because it has no history.
func (a *area) checkListening(s *api.Service, since time.Time) error {
	earlier := a.tasksWhere(func(t *task) bool { return t.ServiceID == s.ID && t.Revision != s.Revision })
	notYet := func(at time.Time) bool { return at.IsZero() || at.After(since) }
	servedThen := func(t *task) bool {
		return t.wasRunning && t.served.Before(since) && notYet(t.exited) && notYet(t.toldToStop)
	}
	differs := func(t *task) bool {
		return t.ranDeaf || t.hasHealthCheck || !play.PortsAreChecked(t.spec) || !slices.Equal(api.ClientPorts(t.spec), api.ClientPorts(&s.Spec))
	}
	if !play.PortsAreChecked(&s.Spec) || !slices.ContainsFunc(earlier, servedThen) || slices.ContainsFunc(earlier, differs) {
		return nil
	}
	deaf := a.tasksWhere(func(t *task) bool {
		return t.Revision == s.Revision && isWanted(t.Task) && t.runs() && t.started.After(since) && t.served.IsZero() && !t.hasHealthCheck
	})
	if len(deaf) > 0 {
		return fmt.Errorf("%s does not accept connections, although the tasks before it did", deaf[0])
	}
	return nil
}

// isUnsteady reports whether something has happened to a service that a waiting command could not know of yet.
func (a *area) isUnsteady(r *play.Run, name string) bool {
	s := a.service(name)
	changedVolumes := a.tasksWhere(func(t *task) bool {
		return t.spec.Name == name && t.toldToStop.After(ago(reportTime)) && a.volumeNeedsStop(t)
	})
	return disturbedSince(r, ago(detectionTime)) || a.anyNodeChangedSince(ago(3*reportTime)) || s.crashed.After(ago(reportTime)) ||
		len(changedVolumes) > 0 || r.Facts.HeldSince(ago(reportTime), play.Fact{Kind: play.StopAsked, Service: name})
}

// drainAndWait drains a node with --wait. After a reported success, the host must run no task, and each replicated service
// that ran there must run somewhere else.
func (a *area) drainAndWait(r *play.Run, h *world.Host) {
	before := slices.DeleteFunc(r.Running(""), func(c play.Container) bool { return c.Host != h || !c.Serving })
	outcome := shoal(r, "node", "update", "--availability", "drain", "--wait", "--move-volumes=false", h.Name)
	after := r.Running("")
	a.mu.Lock()
	defer a.mu.Unlock()
	a.update(r)
	n := h.Node()
	if !outcome.OK() || disturbedSince(r, outcome.Began.Add(-detectionTime)) || !isWorkingNode(r, h) || n.Spec.Availability != swarm.NodeAvailabilityDrain {
		return
	}
	r.Reach("checked: a drain reported success")
	if i := slices.IndexFunc(after, func(c play.Container) bool { return c.Host == h }); i >= 0 {
		r.Violationf("success", "the drain of %s exited with 0, but %s still runs there", h.Name, after[i].Name)
	}
	for _, c := range before {
		name := c.Labels[play.ServiceLabel]
		s, t := a.service(name), a.tasks[c.Labels[play.TaskLabel]]
		if s.Service == nil || t == nil || t.RunsOnce() || s.Spec.Mode.Replicated == nil || !t.wasRunning {
			continue
		}
		wasStopping := !t.toldToStop.IsZero() && t.toldToStop.Before(outcome.Began)
		if wasStopping || s.Settings().Stopped || a.changesSince(name, outcome.Began) > 0 || s.crashed.After(outcome.Began) {
			continue
		}
		if !slices.ContainsFunc(after, func(o play.Container) bool { return o.Labels[play.ServiceLabel] == name }) {
			r.Violationf("success", "the drain of %s exited with 0, but service %s runs nowhere", h.Name, name)
		}
	}
}

// shoal runs a command on a random manager.
func shoal(r *play.Run, args ...string) world.Outcome {
	return r.Manager().Run(world.Command{Args: args, Timeout: commandTimeout})
}

func serviceNamed(r *play.Run, name string) (*api.Service, bool) {
	return r.State().Services.One(store.ByName, name)
}
