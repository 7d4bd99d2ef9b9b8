package daemon

import (
	"context"
	"net/netip"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/network/netkit"
)

const (
	// clientsEvery is how often the node reads the counters that show which services have clients on this node.
	clientsEvery = time.Second
	// clientsPause is a multiplier: the pause between two counter readings is at least this many times the
	// duration of the last reading.
	clientsPause = 100
)

// reportClients tells the leader which services have clients that connect through this node. In a large
// cluster, the node receives the complete task list of a service only after this report. See
// session.ManyNodes.
func (m *mesh) reportClients(ctx context.Context, state func() *api.NodeState, report func(services []string)) error {
	var reached lb.Reached // the services that clients have connected to through this node; nil until they are known
	next := time.NewTimer(clientsEvery)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-next.C:
		}
		start, interval := time.Now(), clientsEvery
		if s := state(); s != nil {
			report(m.clients(ctx, s, &reached))
			if len(s.Peers) == 0 {
				interval = poll.Relaxed
			}
		}
		next.Reset(max(poll.Delay(interval), clientsPause*time.Since(start)))
	}
}

// earlierClients returns the services that may have clients before this daemon has counted any. If the kernel
// may still have connections from before the daemon started, the result is all services.
func earlierClients() []string {
	if left, err := netkit.LeftoverInterfaces(); err == nil && len(left) == 0 {
		return nil
	}
	return []string{session.AnyService}
}

// clients returns the services to report as having clients on this node. In a small cluster it reports all
// services, which costs nothing there. As a result, the node knows every task even if the cluster used to be
// large and still sends subsets of tasks, or if the cluster becomes large while the node is disconnected. A
// node on a metered connection always reports specific services, so that updates about other services can be
// delayed.
func (m *mesh) clients(ctx context.Context, state *api.NodeState, reached *lb.Reached) []string {
	if len(state.Peers) < session.ManyNodes && !state.Node.Metered() {
		*reached = nil // new connections are not tracked in this mode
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

// connected returns the services with client connections that predate this daemon's start. The counters miss
// some of these connections: a reverse proxy process that an upgrade has replaced keeps its own counters, and
// may serve its open connections for hours.
func (m *mesh) connected(state *api.NodeState) ([]string, error) {
	if m.networkless != "" {
		return nil, nil // on a node without cluster networks, connections do not survive a daemon restart
	}
	open := map[netip.Addr]bool{}
	err := m.flows(state, func(f netkit.Flow) { open[f.Answers] = true })
	return lb.Connected(state, open), err
}

// routed returns the services for which the built-in reverse proxy has handled requests.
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
