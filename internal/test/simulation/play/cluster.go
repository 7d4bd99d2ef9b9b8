package play

import (
	"os"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// clusterAction is the first step of every story. Its arguments are "managers" and "workers".
const clusterAction = "cluster"

// ServiceLabel is the container label that names a task's service.
const ServiceLabel = "com.docker.swarm.service.name"

func (r *Run) formCluster(args story.Args) {
	managers := max(1, args.Int("managers"))
	for i := range managers + args.Int("workers") {
		h := r.BootHost()
		var outcome world.Outcome
		switch {
		case i == 0:
			outcome = h.Shoal("swarm", "init", "--advertise-addr", h.Addr.String())
		case i < managers:
			outcome = r.Join(h, swarm.NodeRoleManager)
		default:
			outcome = r.Join(h, swarm.NodeRoleWorker)
		}
		if !outcome.OK() {
			r.Violationf("setup", "%s cannot enter a cluster without faults: %s", h.Name, outcome)
			return
		}
	}
}

// BootHost adds a host, and waits until its daemon has opened the API socket.
func (r *Run) BootHost() *world.Host {
	h := r.AddHost()
	h.PowerOn()
	world.Until(time.Minute, func() bool {
		_, err := os.Stat(h.Socket)
		return err == nil
	})
	return h
}

// Join asks a manager for a join token, and joins a host to the cluster with it.
func (r *Run) Join(h *world.Host, role swarm.NodeRole) world.Outcome {
	manager := r.Manager()
	token := manager.Run(world.Command{Args: []string{"swarm", "join-token", "--quiet", string(role)}, Quiet: true})
	if !token.OK() {
		return token
	}
	return h.Shoal("swarm", "join", "--token", strings.TrimSpace(token.Stdout), manager.Addr.String()+":2377")
}

// Manager returns a random manager whose daemon responds, as an operator would choose. It may be cut off from
// the other managers. If there is no such manager, Manager returns the last leader.
func (r *Run) Manager() *world.Host {
	if h := r.preferred.Load(); h != nil && hasRole(h, swarm.NodeRoleManager) && h.DaemonResponds() {
		return h
	}
	responding := r.hostsWhere(func(h *world.Host) bool { return hasRole(h, swarm.NodeRoleManager) && h.DaemonResponds() })
	if len(responding) == 0 {
		return r.Leader()
	}
	return responding[r.IntN(len(responding))]
}

// PreferManager makes Manager return a host for as long as that host is a manager whose daemon responds.
func (r *Run) PreferManager(h *world.Host) { r.preferred.Store(h) }

// Shoal runs a shoal command on a random manager.
func (r *Run) Shoal(args ...string) world.Outcome { return r.Manager().Shoal(args...) }

// Pick returns the host that a story means by a word, or nil if there is none at the moment. The word is the
// name of a host, "leader", "follower", "worker", or "runs:SERVICE" for a host with a container of a service.
func (r *Run) Pick(word string) *world.Host {
	var found []*world.Host
	service, byService := strings.CutPrefix(word, "runs:")
	switch {
	case word == "leader":
		return r.Leader()
	case word == "follower":
		found = r.hostsWhere(func(h *world.Host) bool { return hasRole(h, swarm.NodeRoleManager) && h != r.Leader() })
	case word == "worker":
		found = r.hostsWhere(func(h *world.Host) bool { return hasRole(h, swarm.NodeRoleWorker) })
	case byService:
		found = r.hostsWhere(func(h *world.Host) bool {
			return slices.ContainsFunc(h.Engine.Containers(), func(c engine.Container) bool { return c.Running && c.Labels[ServiceLabel] == service })
		})
	default:
		return r.Host(word)
	}
	if len(found) == 0 {
		return nil
	}
	return found[0]
}

func (r *Run) hostsWhere(accept func(*world.Host) bool) []*world.Host {
	return slices.DeleteFunc(r.Hosts(), func(h *world.Host) bool { return !accept(h) })
}

func hasRole(h *world.Host, role swarm.NodeRole) bool {
	node := h.Node()
	return node != nil && node.Role == role
}

// traceContainers adds the life of each container to the trace.
func (r *Run) traceContainers() {
	r.Hooks.Engine = append(r.Hooks.Engine, func(h *world.Host, event engine.Event) {
		switch event.Kind {
		case engine.Unsupported:
			r.Violationf("simulation", "the engine of %s got a request that it does not simulate: %v", h.Name, event)
		case engine.Created, engine.Started, engine.Serving, engine.StopRequested, engine.Exited:
			r.Tracef("%s: container %s: %v", h.Name, event.Container.Name, event.Kind)
		}
	})
}
