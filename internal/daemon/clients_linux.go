package daemon

import (
	"context"
	"net/netip"
	"time"

	"shoal/cluster/session"
	"shoal/internal/api"
	"shoal/lb"
	"shoal/network/netkit"
)

const (
	// clientsEvery is how often the counters are read from which services have clients here.
	clientsEvery = time.Second
	// clientsPause times the duration of the last reading is the least pause before the next.
	clientsPause = 100
)

// reportClients tells the leader which services clients reach through this node: in a large
// cluster, it does not know all of their tasks before. See session.ManyNodes.
func (m *mesh) reportClients(ctx context.Context, state func() *api.NodeState, report func(services []string)) error {
	var reached lb.Reached // nil until the node can tell
	next := time.NewTimer(clientsEvery)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-next.C:
		}
		start := time.Now()
		if s := state(); s != nil {
			report(m.clients(ctx, s, &reached))
		}
		next.Reset(max(clientsEvery, clientsPause*time.Since(start)))
	}
}

// earlierClients returns the services that may have clients before this daemon has counted
// any: all, if the kernel still has connections from before its start.
func earlierClients() []string {
	if left, err := netkit.LeftoverInterfaces(); err == nil && len(left) == 0 {
		return nil
	}
	return []string{session.AnyService}
}

// clients returns the services to report. In a small cluster that is any, which costs nothing
// there. So the node lacks no task if the cluster was large before, and its subsets remain, or
// if it becomes large while the node is cut off. A metered node always tells: changes of
// other services can then wait.
func (m *mesh) clients(ctx context.Context, state *api.NodeState, reached *lb.Reached) []string {
	if len(state.Peers) < session.ManyNodes && !state.Node.Metered() {
		*reached = nil // connections begin unseen
		return []string{session.AnyService}
	}
	routed, known := m.routed(ctx, state)
	services, counted := m.Clients(state, routed)
	if !known || !counted {
		return []string{session.AnyService}
	}
	if *reached == nil {
		earlier, err := m.connected(state)
		if err != nil {
			return []string{session.AnyService}
		}
		*reached, services = lb.Reached{}, append(services, earlier...)
	}
	return reached.Add(state, services)
}

// connected returns the services that clients are connected to since before this daemon
// started. The counters lack some of them: an HTTP router that was replaced by an upgrade takes
// its own along, and finishes its connections for hours.
func (m *mesh) connected(state *api.NodeState) ([]string, error) {
	if m.networkless != "" {
		return nil, nil // connections end with the daemon
	}
	open := map[netip.Addr]bool{}
	err := m.flows(state, func(f netkit.Flow) { open[f.Answers] = true })
	return lb.Connected(state, open), err
}

// routed returns the services that the HTTP router has answered for.
func (m *mesh) routed(ctx context.Context, state *api.NodeState) (services map[string]bool, ok bool) {
	services = map[string]bool{}
	routes := false
	for _, e := range state.Endpoints {
		routes = routes || e.HTTP != nil
	}
	if !routes {
		return services, true
	}
	ctx, cancel := context.WithTimeout(ctx, routesTime)
	defer cancel()
	stats, err := m.http.Stats(ctx)
	for _, s := range stats {
		services[s.Service] = services[s.Service] || s.Requests != [len(s.Requests)]uint64{}
	}
	return services, err == nil && stats != nil
}
