// Package placement is the area of the simulation that deploys and updates an anti-affinity group. It has the checker
// "placement".
package placement

import (
	"fmt"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const checker = "placement"

// partners maps each member of the group to the other member.
var partners = map[string]string{"pair_a": "pair_b", "pair_b": "pair_a"}

const stackFile = `
services:
  a: &member
    image: IMAGE
    environment: ["SIM_APP=ready=2s,stop=1s"]
    healthcheck: {test: [CMD, check], interval: 1s, retries: 10}
    deploy: {labels: {shoal.apart: pair}, update_config: {order: ORDER}}
  b: *member
  cache:
    image: IMAGE
    deploy: {labels: {shoal.near: b}}
`

// New returns the area for one story.
func New() play.Area {
	return play.Area{
		Name:    checker,
		Actions: []play.Action{{Name: "apart-deploy", Weight: 4, Draw: drawDeployment, Do: deploy}},
		Begin: func(d *play.Draft) {
			args, _ := drawDeployment(d)
			d.Add("apart-deploy", args)
		},
		Watch:   watch,
		Settled: settled,
	}
}

func drawDeployment(d *play.Draft) (story.Args, bool) {
	return story.NewArgs("version", 1+d.IntN(4), "order", play.OneOf(d, "stop-first", "start-first")), true
}

func deploy(r *play.Run, args story.Args) {
	file := strings.NewReplacer("IMAGE", r.Image("web:"+args.Get("version")), "ORDER", args.Get("order")).Replace(stackFile)
	outcome := r.Manager().Run(world.Command{Args: []string{"stack", "deploy", "--timeout", "60s", "-c", "-", "pair"}, Stdin: file})
	if !args.Bool("must-succeed") {
		return
	}
	if !outcome.OK() {
		r.Violationf(checker, "the deployment has failed: %s", outcome)
	} else if sharedHost(r, "pair_cache", "pair_b") == "" {
		r.Violationf(checker, "pair_cache does not run on the host of pair_b")
	}
}

// watch requires that no serving member is stopped while the other member restarts.
func watch(r *play.Run) {
	r.Hooks.Engine = append(r.Hooks.Engine, func(_ *world.Host, event engine.Event) {
		name := event.Container.Labels[play.ServiceLabel]
		if event.Kind != engine.StopRequested || partners[name] == "" || !event.Container.Serving || wasDisturbed(r) {
			return
		}
		r.Reach("checked: a member of an anti-affinity group was stopped")
		if state := r.State(); isRestarting(state, name) && isRestarting(state, partners[name]) && hasRun(state, event.Container) {
			r.Violationf(checker, "%s was stopped while %s was down", event.Container.Name, partners[name])
		}
	})
}

// wasDisturbed reports whether something other than a planned operation may have stopped a member.
func wasDisturbed(r *play.Run) bool {
	return r.Facts.HeldSince(time.Now().Add(-time.Minute), play.Fact{Kind: play.Fault}) ||
		r.Facts.HeldSince(time.Time{}, play.Fact{Kind: play.StateReplaced}) ||
		r.Facts.HeldSince(time.Time{}, play.Fact{Kind: play.Retired})
}

// hasRun reports whether the managers knew that a container was healthy.
func hasRun(state *store.View, c engine.Container) bool {
	t, known := state.Tasks.Get(c.Labels[play.TaskLabel])
	return known && t.Status.State == swarm.TaskStateRunning && !t.Unhealthy
}

// isRestarting reports whether a service has no running task, and a node is about to start one.
func isRestarting(state *store.View, name string) (isStarting bool) {
	s, exists := state.Services.One(store.ByName, name)
	if !exists {
		return false
	}
	for t := range state.Tasks.By(store.ByService, s.ID) {
		switch {
		case t.NodeID == "" || api.Before(swarm.TaskStateRunning, t.DesiredState):
		case t.Status.State == swarm.TaskStateRunning:
			return false
		default:
			isStarting = true
		}
	}
	return isStarting
}

func settled(r *play.Run) error {
	if host := sharedHost(r, "pair_a", "pair_b"); host != "" {
		return fmt.Errorf("both members of the anti-affinity group run on %s", host)
	}
	return nil
}

// sharedHost returns the name of a host that runs both services, or "".
func sharedHost(r *play.Run, first, second string) string {
	for _, a := range r.Running(first) {
		for _, b := range r.Running(second) {
			if a.Host == b.Host {
				return a.Host.Name
			}
		}
	}
	return ""
}
