package services

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
	"github.com/shoal-cluster/shoal/lb"
)

const (
	// drainingTimeout is how long a node waits at most until the other nodes have stopped sending connections to a task.
	drainingTimeout = 10 * time.Second
	// gossipMemory is how long gossip may take a host for unreachable after its link is back.
	gossipMemory = 10 * time.Second
	// allHosts matches only the facts that name no host.
	allHosts = "all hosts"
)

// watchLinks notes when each host was last cut off from another host, and checks what an isolated leader does.
func (a *area) watchLinks(ctx context.Context, r *play.Run) {
	var isolation isolation
	for world.Sleep(ctx, 250*time.Millisecond) {
		isolation.observe(r)
		isolation.check(r)
		if !r.Facts.Holds(play.Fact{Kind: play.Fault}) {
			continue
		}
		hosts := r.Hosts()
		a.mu.Lock()
		for _, h := range hosts {
			isCutOff := func(other *world.Host) bool { return other != h && other.IsOn() && !r.Net.Reaches(h.Name, other.Name) }
			if !h.IsOn() || slices.ContainsFunc(hosts, isCutOff) {
				a.cutOff[h] = time.Now()
			}
		}
		a.mu.Unlock()
	}
}

// checkConnectionDraining checks that no host sends new connections to a container that gets its stop signal. The
// leader does not wait for nodes that are down or unreachable, and no task waits for longer than drainingTimeout.
func (a *area) checkConnectionDraining(r *play.Run, t *task, c engine.Container) {
	stored, isStored := a.state.Tasks.Get(t.ID)
	if isStored && api.Before(stored.Status.State, swarm.TaskStateRunning) {
		return // A task that is not ready gets clients only for lack of a ready one, and is stopped without draining.
	}
	losesPackets := r.Facts.HeldSince(t.toldToStop.Add(-gossipMemory), play.Fact{Kind: play.Fault, Host: allHosts})
	if !isStored || time.Since(t.toldToStop) >= drainingTimeout || losesPackets || stopWasDeclared(r, t) || leaseMayHaveEnded(r, t) {
		return
	}
	for _, h := range r.Hosts() {
		since := t.toldToStop.Add(-gossipMemory)
		if !isWorkingNode(r, h) || a.nodeChanged[h.Name].After(since) || a.cutOff[h].After(since) {
			continue
		}
		if slices.ContainsFunc(world.BackendsOf(h.Mesh.Table()), func(addr netip.Addr) bool { return slices.Contains(c.IPs, addr) }) {
			r.Violationf("serving", "%s on %s got its stop signal while %s still sent it new connections", t, t.host.Name, h.Name)
		}
	}
}

func isWorkingNode(r *play.Run, h *world.Host) bool {
	n := h.Node()
	return n != nil && n.Status.State == swarm.NodeStateReady && h.IsOn() && !isRetired(r, h)
}

// ownerOf describes the task that the state has at an IP address, or returns "".
func ownerOf(state *store.View, addr netip.Addr) string {
	for t := range state.Tasks.All() {
		if slices.ContainsFunc(t.Networks, func(a api.Attachment) bool { return a.Addr.Addr() == addr }) {
			return fmt.Sprintf(", although task %s on node %s is %s and should be %s", t.ID, t.NodeID, t.Status.State, t.DesiredState)
		}
	}
	return ""
}

// checkTable returns an error unless a host's table leads only to running containers, and each published port and each
// route leads to exactly the serving containers of its service.
func checkTable(state *store.View, table lb.Table, running []play.Container) error {
	for _, addr := range world.BackendsOf(table) {
		if !slices.ContainsFunc(running, func(c play.Container) bool { return slices.Contains(c.IPs, addr) }) {
			return fmt.Errorf("it sends connections to %s, where no task runs%s", addr, ownerOf(state, addr))
		}
	}
	for _, routed := range table.HTTP {
		if _, exists := state.Services.Get(routed.ID); !exists {
			return fmt.Errorf("it has a route of the removed service %s", routed.Name)
		}
	}
	for s := range state.Services.All() {
		if s.Spec.Labels[api.CanaryOfLabel] != "" || play.IsJob(s) {
			continue
		}
		for _, published := range s.Endpoint.Ports {
			if published.PublishMode == swarm.PortConfigPublishModeHost {
				continue
			}
			var backends []netip.Addr
			for _, p := range table.Ports {
				if uint32(p.Published) == published.PublishedPort && p.Protocol == string(published.Protocol) {
					backends = append(backends, p.Backends...)
				}
			}
			if err := checkBackends(state, s, backends, running); err != nil {
				return fmt.Errorf("port %d of %s %w", published.PublishedPort, s.Spec.Name, err)
			}
		}
		if !api.RoutesHTTP(s.Spec.Labels) {
			continue
		}
		var backends []netip.Addr
		if i := slices.IndexFunc(table.HTTP, func(routed lb.HTTPService) bool { return routed.ID == s.ID }); i >= 0 {
			backends = world.AddressesOf(table.HTTP[i])
		}
		if err := checkBackends(state, s, backends, running); err != nil {
			return fmt.Errorf("the route of %s %w", s.Spec.Name, err)
		}
	}
	return nil
}

func checkBackends(state *store.View, s *api.Service, backends []netip.Addr, running []play.Container) error {
	canary, hasCanary := state.Services.One(store.ByCanary, s.Spec.Name)
	// A canary can get all clients, and shoal.prefer leaves out the tasks in other zones.
	mayLeaveOut := hasCanary || s.Spec.Labels[api.PreferLabel] != ""
	for _, c := range running {
		t, known := state.Tasks.Get(c.Labels[play.TaskLabel])
		if !known {
			continue
		}
		isListed := slices.ContainsFunc(c.IPs, func(addr netip.Addr) bool { return slices.Contains(backends, addr) })
		isOwn := t.OneOff == nil && (t.ServiceID == s.ID || hasCanary && t.ServiceID == canary.ID)
		if isListed && !isOwn {
			return fmt.Errorf("leads to %s", c.Name)
		}
		// A task of an earlier revision may have no address on the ingress network.
		mustBeListed := isOwn && t.Revision == s.Revision && c.Serving && c.App.Kind != engine.Crash && len(t.MissingPorts()) == 0
		if mustBeListed && !t.WaitsForSidecar() && !isListed && !mayLeaveOut && t.Status.State == swarm.TaskStateRunning && isWanted(t) {
			return fmt.Errorf("does not lead to %s", c.Name)
		}
	}
	return nil
}
