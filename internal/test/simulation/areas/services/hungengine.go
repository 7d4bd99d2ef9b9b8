package services

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// faultMemory is how long after its end another fault may explain why a task has lost its traffic.
const faultMemory = 20 * time.Second

// watchHungEngines checks that no host stops sending connections to a serving container only because its engine hangs.
func (a *area) watchHungEngines(ctx context.Context, r *play.Run) {
	before := map[*world.Host][]netip.Addr{}
	for world.Sleep(ctx, 250*time.Millisecond) {
		if !slices.ContainsFunc(r.Hosts(), (*world.Host).EngineHangs) {
			clear(before)
			continue
		}
		kept := slices.DeleteFunc(r.Running(""), func(c play.Container) bool { return !a.mustKeepTraffic(r, c) })
		for _, h := range r.Hosts() {
			now := world.BackendsOf(h.Mesh.Table())
			for _, c := range kept {
				isOwn := func(addr netip.Addr) bool { return slices.Contains(c.IPs, addr) }
				if h.IsOn() && !isRetired(r, h) && slices.ContainsFunc(before[h], isOwn) && !slices.ContainsFunc(now, isOwn) {
					r.Violationf("traffic", "%s stopped sending connections to %s, which serves on %s without its engine, "+
						"and has no replacement", h.Name, c.Name, c.Host.Name)
				}
			}
			before[h] = now
		}
	}
}

// mustKeepTraffic reports whether a container serves clients on all hosts, and its engine is the only thing wrong with it.
func (a *area) mustKeepTraffic(r *play.Run, c play.Container) bool {
	if !c.Host.EngineHangs() || !c.Serving || c.Stopping || a.hasOtherFault(r, c.Host) {
		return false
	}
	state := r.State()
	t, ok := state.Tasks.Get(c.Labels[play.TaskLabel])
	if !ok || t.ForNode().DesiredState != swarm.TaskStateRunning || t.WaitsForSidecar() {
		return false
	}
	s, ok := state.Services.Get(t.ServiceID)
	if !ok || s.Revision != t.Revision || len(api.ClientPorts(&s.Spec)) == 0 || time.Since(s.UpdatedAt) < time.Second {
		return false
	}
	n, ok := state.Nodes.Get(t.NodeID)
	return ok && n.NoEngine && !n.HostUp // HostUp means that the daemon is silent, too.
}

func (a *area) hasOtherFault(r *play.Run, hung *world.Host) bool {
	since := ago(faultMemory)
	a.mu.Lock()
	wasCutOff := a.cutOff[hung].After(since)
	a.mu.Unlock()
	return wasCutOff || slices.ContainsFunc(r.Hosts(), func(h *world.Host) bool {
		return h != hung && r.Facts.HeldSince(since, play.Fact{Kind: play.Fault, Host: h.Name})
	})
}
