package services

import (
	"time"

	"shoal/internal/test/simulation/play"
	"shoal/internal/test/simulation/story"
)

func (a *area) nodeActions() []play.Action {
	return []play.Action{
		{Name: "node-drain", Weight: 5, Draw: drawAvailability, Do: a.drain},
		{Name: "node-pause", Weight: 1, Draw: drawAvailability, Do: pause},
		{Name: "node-zone", Weight: 1, Draw: drawZone, Do: setZone},
		{Name: "rebalance", Weight: 2, Draw: func(*play.Draft) (story.Args, bool) { return nil, true }, Do: rebalance},
		{Name: "container-exit", Weight: 3, Draw: onService(isLongRunning, drawExit), Do: exitContainer},
	}
}

func drawAvailability(d *play.Draft) (story.Args, bool) {
	host := d.Host()
	if s, found := d.Service(nil); found && d.Chance(0.7) {
		host = "runs:" + s.Name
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
		shoal(r, "node", "update", "--availability", "drain", h.Name)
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
