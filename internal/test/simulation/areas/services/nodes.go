package services

import (
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

func (a *area) nodeActions() []play.Action {
	return []play.Action{
		{Name: "node-drain", Weight: 5, Draw: drawAvailability, Do: a.drain},
		{Name: "node-pause", Weight: 1, Draw: drawAvailability, Do: pause},
		{Name: "node-zone", Weight: 1, Draw: drawZone, Do: setZone},
		{Name: "rebalance", Weight: 2, Draw: func(*play.Draft) (story.Args, bool) { return nil, true }, Do: rebalance},
		{Name: "node-offline", Weight: 6, Draw: drawOffline, Do: takeOffline},
		{Name: "node-lag", Weight: 7, Draw: drawLag, Do: lag},
		{Name: "container-exit", Weight: 3, Draw: onService(isLongRunning, drawExit), Do: exitContainer},
	}
}

func drawAvailability(d *play.Draft) (story.Args, bool) {
	host := d.Host()
	if s, found := d.Service(nil); found && d.Chance(0.7) {
		host = "runs:" + s.Name
	}
	// Sometimes the host has a service that can run nowhere else.
	if d.Chance(0.4) {
		if creation, ok := drawService(d, "web"); ok {
			host = d.Host()
			d.Add("service-create", creation.With("on", host))
		}
	}
	return maybeDetach(d, story.NewArgs("host", host, "for", d.Between(0, 12*time.Second))), true
}

// drain drains a node, and makes it active again after a while, unless the step has no "for".
func (a *area) drain(r *play.Run, step story.Args) {
	h := r.Pick(step.Get("host"))
	if h == nil {
		return
	}
	if step.Bool("detach") {
		shoal(r, "node", "update", "--availability", "drain", "--move-volumes=false", h.Name)
	} else {
		a.drainAndWait(r, h)
	}
	activateLater(r, h.Name, step)
}

func pause(r *play.Run, step story.Args) {
	if h := r.Pick(step.Get("host")); h != nil {
		shoal(r, "node", "update", "--availability", "pause", h.Name)
		activateLater(r, h.Name, step)
	}
}

func activateLater(r *play.Run, host string, step story.Args) {
	if step.Has("for") {
		time.Sleep(step.Duration("for"))
		shoal(r, "node", "update", "--availability", "active", host)
	}
}

func drawZone(d *play.Draft) (story.Args, bool) {
	return story.NewArgs("host", d.Host(), "zone", play.OneOf(d, "east", "west")), true
}

func setZone(r *play.Run, step story.Args) {
	shoal(r, "node", "update", "--label-add", "zone="+step.Get("zone"), step.Get("host"))
}

func rebalance(r *play.Run, _ story.Args) {
	shoal(r, "rebalance", "--dry-run")
	shoal(r, "rebalance")
}

// drawOffline draws an outage of a node that runs a service. The step before it starts new tasks of the service. These
// are often the tasks of a job, because a job runs too briefly to meet many of the adversary's faults.
func drawOffline(d *play.Draft) (story.Args, bool) {
	if d.Managers+d.Workers == 1 {
		return nil, false
	}
	args := story.NewArgs("for", d.Between(8*time.Second, 25*time.Second))
	if d.Chance(0.7) {
		if creation, ok := drawService(d, "job"); ok {
			run := fmt.Sprint("run=", d.Between(2*time.Second, 12*time.Second), ",exit=", play.OneOf(d, 0, 0, 0, 1))
			d.Add("service-create", creation.With("app", run).With("detach", true))
			return args.With("name", creation.Get("name")), true
		}
	}
	s, found := d.Service(nil)
	if found {
		d.Add("service-restart", story.NewArgs("name", s.Name, "detach", true))
	}
	return args.With("name", s.Name), found
}

// takeOffline cuts off a host that runs a service. It waits a moment for a container, and prefers a host that is not the leader.
func takeOffline(r *play.Run, step story.Args) {
	var running []play.Container
	world.Until(3*time.Second, func() bool {
		running = r.Running(step.Get("name"))
		return len(running) > 0
	})
	if len(running) == 0 {
		return
	}
	i := slices.IndexFunc(running, func(c play.Container) bool { return c.Host != r.Leader() })
	defer r.CutOff(running[max(i, 0)].Host)()
	time.Sleep(step.Duration("for"))
}

// drawLag adds two steps: a node falls behind, and meanwhile a command stops tasks of a site. Without such a node, all
// routing meshes drop a task sooner than an engine can signal it.
func drawLag(d *play.Draft) (story.Args, bool) {
	if d.Managers+d.Workers == 1 {
		return nil, false
	}
	name, ok := needSite(d)
	if !ok {
		return nil, false
	}
	args, length := story.NewArgs("name", name), d.Between(time.Second, 12*time.Second)
	d.AddStep(story.Step{Action: "node-lag", Args: args.With("for", length), Background: true})
	switch d.IntN(3) {
	case 0:
		d.Add("service-restart", maybeDetach(d, args))
	case 1:
		d.Add("service-update", maybeDetach(d, args.With("image", "web:2")))
	default:
		d.Add("service-stop", drawStop(d, play.Service{}, args))
	}
	return nil, false
}

// lag pauses the daemon of a host that is not the leader. It prefers a host that runs no task of a service.
func lag(r *play.Run, step story.Args) {
	hosts, running := r.HostsExcept(r.Leader()), r.Running(step.Get("name"))
	if len(hosts) == 0 {
		return
	}
	i := slices.IndexFunc(hosts, func(h *world.Host) bool {
		return !slices.ContainsFunc(running, func(c play.Container) bool { return c.Host == h })
	})
	h := hosts[max(i, 0)]
	defer r.BeginFault(h, h.KeepDaemonPaused)()
	time.Sleep(step.Duration("for"))
}

func drawExit(d *play.Draft, _ play.Service, args story.Args) story.Args {
	return args.With("code", play.OneOf(d, 0, 1, 1, 137))
}

// exitContainer makes the application in one of a service's containers exit.
func exitContainer(r *play.Run, step story.Args) {
	if running := r.Running(step.Get("name")); len(running) > 0 {
		c := running[r.IntN(len(running))]
		c.Host.Engine.Exit(c.ID, step.Int("code"))
	}
}
