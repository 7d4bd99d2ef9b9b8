package services

import (
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// maxServices limits the services that this area adds to a story, because each one costs processor time.
const maxServices = 5

func (a *area) createActions() []play.Action {
	return []play.Action{
		{Name: "service-create", Weight: 5, Draw: drawCreate, Do: a.create},
		{Name: "service-remove", Weight: 1, Draw: drawRemove, Do: remove},
	}
}

func begin(d *play.Draft) {
	for range 1 + d.IntN(2) {
		if args, ok := drawCreate(d); ok {
			d.Add("service-create", args)
		}
	}
	if d.Theme == areaName {
		addOpening(d)
	}
}

// addOpening adds actions that show the most in a healthy cluster, because the checkers excuse much after faults and failed updates.
func addOpening(d *play.Draft) {
	opening := play.OneOf(d,
		play.Action{Name: "service-release", Draw: drawRelease},
		play.Action{Name: "node-offline", Draw: drawOffline},
		play.Action{Name: "node-lag", Draw: drawLag},
		play.Action{Name: "node-drain", Draw: drawAvailability},
	)
	if args, ok := opening.Draw(d); ok {
		d.Add(opening.Name, args)
	}
	// An only manager stays the leader while its link is down, and must not blame its workers.
	if d.Managers == 1 && d.Workers > 1 && d.Chance(0.5) {
		args := story.NewArgs("host", "leader", "for", d.Between(2*time.Second, 12*time.Second))
		d.AddStep(story.Step{Wait: d.Between(4*time.Second, 8*time.Second), Action: "blip", Args: args})
	}
}

func drawCreate(d *play.Draft) (story.Args, bool) {
	args, ok := drawService(d, play.OneOf(d, "web", "web", "web", "web", "site", "agent", "single", "single", "job", "cron", "auto", "sleepy"))
	return maybeDetach(d, args), ok
}

// drawService draws a new service of a kind. Its name says what kind it is, and may be that of a removed service.
func drawService(d *play.Draft, kind string) (story.Args, bool) {
	if len(d.Services) >= maxServices {
		return nil, false
	}
	s := play.Service{Global: kind == "agent", Job: kind == "job" || kind == "cron"}
	for number := 1; s.Name == "" || slices.ContainsFunc(d.Services, func(o play.Service) bool { return o.Name == s.Name }); number++ {
		s.Name = fmt.Sprint(kind, number)
	}
	args := story.NewArgs("name", s.Name, "image", "web:1")
	switch kind {
	case "web":
		args = drawUpdateSettings(d, args.With("replicas", play.OneOf(d, 1, 1, 2, 3)))
	case "site": // A site always has clients, so its nodes check its port.
		args = withOneOf(d, args.With("replicas", play.OneOf(d, 1, 2)), []any{"port", 8100 + d.IntN(900)}, []any{"shoal.http", s.Name + ".test"})
	case "agent":
		args = drawUpdateSettings(d, args.With("mode", "global"))
	case "single":
		args = args.With("shoal.exclusive", true)
		if d.Chance(0.3) {
			args = args.With("shoal.exclusive.lease", play.OneOf(d, "4s", "20s"))
		}
	case "job", "cron":
		args = drawJob(d, &s, args, kind == "cron")
	case "auto":
		args = drawAutoscaler(d, args)
	case "sleepy":
		args = args.With("shoal.autoscale", "0-2").With("shoal.idle", "10s")
		if d.Chance(0.3) {
			args = args.With("shoal.wake.except", "192.0.2.7")
		}
	}
	if !s.Job && kind != "site" {
		args = drawClients(d, args)
	}
	d.Services = append(d.Services, s)
	return drawPlacement(d, args), true
}

// needSite returns the name of a site. If the story has none yet, it adds a step that creates one.
func needSite(d *play.Draft) (name string, ok bool) {
	if s, found := d.Service(hasPrefix("site")); found {
		return s.Name, true
	}
	args, ok := drawService(d, "site")
	if ok {
		d.Add("service-create", args)
	}
	return args.Get("name"), ok
}

func drawJob(d *play.Draft, s *play.Service, args story.Args, scheduled bool) story.Args {
	s.Global = d.Chance(0.25)
	args = args.With("image", "job:1").With("app", play.OneOf(d, "run=1s", "run=4s", "run=12s", "run=12s", "run=2s,exit=1"))
	if s.Global {
		args = args.With("mode", "global-job")
	} else {
		args = args.With("mode", "replicated-job").With("replicas", play.OneOf(d, 1, 1, 3)).With("max-concurrent", play.OneOf(d, 1, 2))
	}
	if d.Chance(0.25) {
		args = args.With("restart-condition", "none")
	}
	if !scheduled {
		return args
	}
	args = args.With("schedule", play.OneOf(d, "@every 10s", "*/20 * * * * *"))
	if d.Chance(0.5) {
		args = args.With("shoal.schedule.overlap", play.OneOf(d, "replace", "allow"))
	}
	if d.Chance(0.3) {
		args = args.With("shoal.schedule.deadline", "15s").With("shoal.schedule.timezone", "Europe/Berlin")
	}
	return args
}

func drawAutoscaler(d *play.Draft, args story.Args) story.Args {
	args = args.With("shoal.autoscale", "1-3").With("shoal.autoscale.cooldown", "10s")
	return withOneOf(d, args,
		nil,
		[]any{"shoal.autoscale.cpu", "50%", "shoal.autoscale.memory", "80%"},
		[]any{"shoal.autoscale.connections", 3},
		[]any{"shoal.autoscale.schedule", "00:00-12:00 2-3; 2-4"},
	)
}

// drawClients draws how clients reach a service, and how its nodes find out that it is ready.
func drawClients(d *play.Draft, args story.Args) story.Args {
	port := 8100 + d.IntN(900)
	switch d.IntN(10) {
	case 0, 1, 2:
		args = args.With("port", port)
	case 3:
		label := play.OneOf(d, story.Arg{Key: "shoal.host-ip", Value: "127.0.0.1"}, story.Arg{Key: "shoal.proxy-protocol", Value: "v2"})
		args = append(args.With("port", port), label)
	case 4, 5, 6:
		args = args.With("shoal.http", args.Get("name")+".test")
	case 7:
		args = args.With("host-port", port)
	}
	if d.Chance(0.25) {
		args = args.With("health", "1s")
	}
	if d.Chance(0.25) {
		args = args.With("app", play.OneOf(d, "ready=4s", "ready=4s", "stop=3s"))
	}
	if d.Chance(0.25) {
		args = withRareSetting(d, args)
	}
	return args
}

// drawPlacement draws where the tasks of a service may run, and the objects that they use.
func drawPlacement(d *play.Draft, args story.Args) story.Args {
	switch d.IntN(10) {
	case 0, 1:
		args = args.With("on", d.Host())
	case 2:
		args = args.With("constraint", play.OneOf(d, "node.role==worker", "node.labels.zone!=west"))
	}
	for _, kind := range []string{"network", "secret", "config"} {
		if d.Chance(0.2) {
			args = args.With(kind, "app-"+kind)
		}
	}
	return args
}

func (a *area) create(r *play.Run, step story.Args) {
	// The objects may exist already. Their creation then fails, which does no harm.
	if step.Has("network") {
		shoal(r, "network", "create", "--driver", "overlay", step.Get("network"))
	}
	for _, kind := range []string{"secret", "config"} {
		if step.Has(kind) {
			a.writeFile(r, kind, "create", step.Get(kind))
		}
	}
	name, marker := step.Get("name"), a.newVariable()
	args := []string{"service", "create", "--name", name, "--quiet", "--label", areaLabel + "=true", "--env", marker}
	args = append(append(args, flagsOf(r, step, false)...), r.Image(step.Get("image")))
	a.run(r, step, change{name, args, hasVariable(marker)})
}

// newVariable returns an environment variable that no spec has had before.
func (a *area) newVariable() string { return fmt.Sprint("CHANGE=", a.serial.Add(1)) }

func hasVariable(variable string) func(*swarm.ServiceSpec) bool {
	return func(spec *swarm.ServiceSpec) bool {
		return slices.Contains(spec.TaskTemplate.ContainerSpec.Env, variable)
	}
}

// drawRemove leaves the services with volumes or stacks to the areas that know what their removal means.
func drawRemove(d *play.Draft) (story.Args, bool) {
	s, found := d.Service(func(s play.Service) bool { return s.Stack == "" && s.Volume == "" })
	d.Forget(func(o play.Service) bool { return found && o == s })
	return story.NewArgs("name", s.Name), found
}

func remove(r *play.Run, step story.Args) { shoal(r, "service", "rm", step.Get("name")) }
