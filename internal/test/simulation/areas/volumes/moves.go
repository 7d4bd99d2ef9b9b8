package volumes

import (
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

func (a *area) moveActions() []play.Action {
	return []play.Action{
		{Name: "volume-move", Weight: 6, Draw: drawMove, Do: move},
		{Name: "volume-drain", Weight: 2, Draw: drawDrain, Do: drainHome},
		{Name: "volume-failover", Weight: 2, Draw: a.drawFailover, Do: failOver},
	}
}

func drawMove(d *play.Draft) (story.Args, bool) {
	s, ok := d.Service(hasVolume)
	return moveArgs(d, s), ok && hasSeveralHosts(d)
}

func moveArgs(d *play.Draft, s play.Service) story.Args {
	args := story.NewArgs("volume", s.Volume)
	args = sometimes(d, args, 0.4, "to", d.Host())
	args = sometimes(d, args, 0.6, "all", true)
	args = sometimes(d, args, 0.1, "force", true)
	args = sometimes(d, args, 0.25, "limit", "100kB/s")
	return sometimes(d, args, 0.2, "cancel", d.Between(0, 4*time.Second))
}

// move moves a volume. With "cancel", the operator cancels the move after that time. With "from", the volume only
// moves if that host is its home.
func move(r *play.Run, args story.Args) {
	volume := args.Get("volume")
	if args.Has("from") && homeOf(r, volume) != r.Pick(args.Get("from")) {
		return
	}
	command := append([]string{"volume", "move", volume}, flags(args, "all", "force", "limit")...)
	if args.Has("to") {
		command = append(command, args.Get("to"))
	}
	if args.Has("cancel") {
		if run(r, append(command, "--detach")...).OK() {
			time.Sleep(args.Duration("cancel"))
			run(r, "volume", "cancel", volume)
		}
		return
	}
	home := homeOf(r, volume)
	if home == nil {
		run(r, command...)
		return
	}
	before := containersOn(home, volume)
	checkRefusals(r, home, args, before, run(r, command...))
}

// checkRefusals requires that a move is refused if it would lose data, or if it would stop a service in vain. The
// containers are those that mounted the volume on its home before the move.
func checkRefusals(r *play.Run, home *world.Host, args story.Args, containers []engine.Container, outcome world.Outcome) {
	// The leader knows about a container only if the node could report it.
	known := outcome.Began.Add(-2 * time.Second)
	if r.Facts.HeldSince(known.Add(-30*time.Second), play.Fact{Kind: play.Fault}) || hasHappened(r, play.StateReplaced) {
		return
	}
	// A move to the volume's home succeeds without moving anything.
	if strings.Contains(outcome.Stdout, "already on node") {
		return
	}
	volume := args.Get("volume")
	for _, c := range containers {
		if !c.Serving || c.Started.After(known.Add(-c.App.Ready)) {
			continue
		}
		isNested := func(m engine.Mount) bool { return m.Anonymous && strings.HasPrefix(m.Target, "/data/") }
		if outcome.OK() && !args.Bool("force") && slices.ContainsFunc(c.Mounts, isNested) {
			r.Violationf(dataChecker, "the move of volume %s was not refused, although it loses the data in the image's VOLUME of %s", volume, c.Name)
		}
		stillRuns := slices.ContainsFunc(containersOn(home, volume), func(now engine.Container) bool { return now.ID == c.ID && now.Serving })
		if stillRuns && strings.Contains(outcome.Stdout, "stopping") && strings.Contains(outcome.Stderr, "in use by container "+c.Name) {
			r.Violationf(dataChecker, "the move of volume %s stopped its service, although %s was using the volume all along", volume, c.Name)
		}
	}
}

func drawDrain(d *play.Draft) (story.Args, bool) {
	s, ok := d.Service(hasVolume)
	args := story.NewArgs("runs", s.Name, "for", d.Between(3*time.Second, 10*time.Second))
	return sometimes(d, args, 0.6, "move-volumes", true), ok && hasSeveralHosts(d)
}

// drainHome drains the node of a service for a while.
func drainHome(r *play.Run, args story.Args) {
	h := r.Pick("runs:" + args.Get("runs"))
	if h == nil || h.Node() == nil || h.Node().Spec.Availability != swarm.NodeAvailabilityActive {
		return
	}
	id := h.Node().ID
	end := r.Facts.Begin(play.Fact{Kind: play.StopAsked, Host: h.Name})
	run(r, append([]string{"node", "update", "--availability", "drain", "--move-volumes=false", id}, flags(args, "move-volumes")...)...)
	time.Sleep(args.Duration("for"))
	activated := world.Until(2*time.Minute, func() bool {
		_, exists := r.State().Nodes.Get(id)
		if !exists || run(r, "node", "update", "--availability", "active", id).OK() {
			return true
		}
		time.Sleep(5 * time.Second)
		return false
	})
	if activated && !r.Facts.Holds(play.Fact{Kind: play.Fault}) {
		time.AfterFunc(stopDelay, end)
	}
}

func (a *area) drawFailover(d *play.Draft) (story.Args, bool) {
	s, ok := d.Service(a.planned.isReplicated)
	args := sometimes(d, story.NewArgs("volume", s.Volume), 0.8, "force", true)
	args = sometimes(d, args, 0.2, "detach", true)
	return sometimes(d, args, 0.2, "to", d.Host()), ok
}

func failOver(r *play.Run, args story.Args) {
	command := append([]string{"volume", "failover", args.Get("volume")}, flags(args, "force", "detach")...)
	if args.Has("to") {
		command = append(command, args.Get("to"))
	}
	run(r, command...)
}
