package services

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

func (a *area) updateActions() []play.Action {
	detach := func(d *play.Draft, _ play.Service, args story.Args) story.Args { return maybeDetach(d, args) }
	return []play.Action{
		{Name: "service-update", Weight: 12, Draw: onService(nil, drawUpdate), Do: a.updateService},
		{Name: "service-release", Weight: 14, Draw: drawRelease, Do: a.updateService},
		{Name: "service-rollback", Weight: 3, Draw: onService(isLongRunning, drawRollback), Do: a.rollBack},
		{Name: "service-scale", Weight: 4, Draw: onService(isReplicated, drawScale), Do: a.scale},
		{Name: "service-restart", Weight: 2, Draw: onService(nil, detach), Do: a.restart},
		{Name: "service-stop", Weight: 1, Draw: onService(nil, drawStop), Do: a.stopAndStart},
		{Name: "service-mistake", Weight: 1, Draw: onService(nil, drawMistake), Do: a.makeMistake},
	}
}

func drawUpdate(d *play.Draft, s play.Service, args story.Args) story.Args {
	switch {
	case d.Chance(0.7):
		args = args.With("image", drawImage(d, s))
	case d.Chance(0.4):
		args = withOneOf(d, args,
			[]any{"constraint", "node.hostname!=" + d.Host()},
			[]any{"port", 8100 + d.IntN(900)},
			[]any{"shoal.http", strings.ReplaceAll(s.Name, "_", "-") + ".test"},
			[]any{"health", "1s"},
			[]any{"shoal.exclusive", d.Chance(0.7)},
		)
	case d.Chance(0.4):
		args = withRareSetting(d, args)
	}
	if !s.Job && d.Chance(0.5) {
		args = drawUpdateSettings(d, args)
	}
	if isStateless(s) && d.Chance(0.15) {
		args = args.With("replicas", 1+d.IntN(3))
	}
	return maybeDetach(d, args)
}

// drawRelease draws an update of a site to a version that is broken or slow, with any order and failure action. The
// command waits for the result.
func drawRelease(d *play.Draft) (story.Args, bool) {
	name, ok := needSite(d)
	if !ok {
		return nil, false
	}
	image := func(kind string) string { return fmt.Sprint(kind, ":", 2+d.IntN(3)) }
	args := withOneOf(d, story.NewArgs("name", name, "app", "ready=1s"),
		[]any{"image", image("crash")},
		[]any{"image", image("crash"), "app", fmt.Sprint("run=", d.Between(0, 4*time.Second))},
		[]any{"image", image("missing")},
		[]any{"image", image(play.OneOf(d, "deaf", "deaf", "errors"))},
		[]any{"image", image("web"), "app", fmt.Sprint("ready=", d.Between(4*time.Second, 15*time.Second))},
	)
	args = args.With("update-order", play.OneOf(d, "start-first", "stop-first"))
	return args.With("update-failure-action", play.OneOf(d, "pause", "rollback", "rollback", "continue", "continue")), true
}

func (a *area) updateService(r *play.Run, step story.Args) {
	name, marker := step.Get("name"), a.newVariable()
	args := slices.Concat([]string{"service", "update", "--quiet", "--env-add", marker}, flagsOf(r, step, true), []string{name})
	a.run(r, step, change{name, args, hasVariable(marker)})
}

func drawRollback(d *play.Draft, _ play.Service, args story.Args) story.Args {
	if d.Chance(0.3) {
		args = args.With("to", 1+d.IntN(2))
	}
	return maybeDetach(d, args)
}

func (a *area) rollBack(r *play.Run, step story.Args) {
	name := step.Get("name")
	s, exists := serviceNamed(r, name)
	if !exists {
		return
	}
	// While a command before an update runs or after it has failed, a rollback may skip the previous spec.
	target := s.Previous
	if s.Hold != nil || len(s.Unprepared) > 0 {
		target = nil
	}
	if step.Has("to") {
		target = nil
		for revision := range r.State().Revisions.All() {
			if revision.ServiceID == s.ID && revision.Number == uint64(step.Int("to")) {
				target = &revision.Spec
			}
		}
	}
	asked := func(spec *swarm.ServiceSpec) bool {
		return target == nil || reflect.DeepEqual(spec.TaskTemplate.ContainerSpec.Env, target.TaskTemplate.ContainerSpec.Env)
	}
	args := slices.Concat([]string{"service", "rollback", "--quiet"}, flagsOf(r, step, true), []string{name})
	a.run(r, step, change{name, args, asked})
}

// drawScale gives a service with a volume no second replica, because that would ask for two writers.
func drawScale(d *play.Draft, s play.Service, args story.Args) story.Args {
	replicas := play.OneOf(d, 0, 1, 1, 2, 3, 4)
	if s.Volume != "" {
		replicas = min(replicas, 1)
	}
	return maybeDetach(d, args.With("replicas", replicas))
}

func (a *area) scale(r *play.Run, step story.Args) {
	name, replicas := step.Get("name"), step.Int("replicas")
	asked := func(spec *swarm.ServiceSpec) bool { return api.Replicas(spec.Mode) == replicas }
	a.run(r, step, change{name, []string{"service", "scale", fmt.Sprint(name, "=", replicas)}, asked})
}

func (a *area) restart(r *play.Run, step story.Args) {
	name := step.Get("name")
	s, exists := serviceNamed(r, name)
	if !exists {
		return
	}
	asked := func(spec *swarm.ServiceSpec) bool {
		return s.Settings().Stopped || spec.TaskTemplate.ForceUpdate != s.Spec.TaskTemplate.ForceUpdate
	}
	a.run(r, step, change{name, []string{"service", "restart", "--quiet", name}, asked})
}

func drawStop(d *play.Draft, _ play.Service, args story.Args) story.Args {
	return maybeDetach(d, args.With("for", d.Between(0, 10*time.Second)))
}

// stopAndStart stops a service, and starts it again after a while.
func (a *area) stopAndStart(r *play.Run, step story.Args) {
	name := step.Get("name")
	isStopped := func(spec *swarm.ServiceSpec) bool { return spec.Labels[api.StoppedLabel] == "true" }
	if step.Bool("repeat") {
		repeatStop(r, name)
	}
	a.run(r, step, change{name, []string{"service", "stop", "--quiet", name}, isStopped})
	time.Sleep(step.Duration("for"))
	isStarted := func(spec *swarm.ServiceSpec) bool { return !isStopped(spec) }
	a.run(r, step, change{name, []string{"service", "start", "--quiet", name}, isStarted})
}

// repeatStop stops a service as a user does whose first command was interrupted. It expects that nothing else happens meanwhile.
func repeatStop(r *play.Run, name string) {
	shoal(r, "service", "stop", "--detach", name)
	if shoal(r, "service", "stop", "--quiet", name).OK() && len(r.Running(name)) > 0 {
		r.Violationf("success", "the second stop of %s exited with 0, but its tasks still run", name)
	}
}

func drawMistake(d *play.Draft, _ play.Service, args story.Args) story.Args {
	return withOneOf(d, args,
		[]any{"shoal.exclusiv", true},
		[]any{"shoal.start-timeout", "soon"},
		[]any{"secret", "unknown"},
		[]any{"network", "unknown"},
		[]any{"constraint", "zone=east"},
		[]any{"shoal.exclusive", true, "update-order", "start-first"},
		[]any{"shoal.autoscale", "5-2"},
	)
}

// makeMistake asks for an update that is not valid. The command must fail, and must change nothing.
func (a *area) makeMistake(r *play.Run, step story.Args) {
	name, marker := step.Get("name"), a.newVariable()
	args := slices.Concat([]string{"service", "update", "--detach", "--env-add", marker}, flagsOf(r, step, true), []string{name})
	if shoal(r, args...).OK() {
		r.Violationf("success", "%q exited with 0, although it is not valid", strings.Join(args, " "))
	}
	for revision := range r.State().Revisions.All() {
		if hasVariable(marker)(&revision.Spec) {
			r.Violationf("success", "%q was refused, but has made revision %d of %s", strings.Join(args, " "), revision.Number, name)
		}
	}
}
