package daemon

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/lb/router"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/task/usage"
)

// newUsage returns the sampler that collects all usage metrics of this node and its tasks.
func (h *host) newUsage(state func() *api.NodeState) *usage.Sampler {
	return usage.New(usage.Config{
		State: state, EngineDir: h.engine.Conn.DataDir, Flows: func(do func(netkit.Flow)) error { return h.mesh.flows(state(), do) }, Traffic: h.mesh.traffic(h.log),
		History: h.history, Routes: routeCounts(state, h.mesh.http), RouteBounds: router.DurationBounds[:],
	})
}

// routeCounts returns a function that reads the request totals of the HTTP routes. It only queries the
// built-in reverse proxy if there are routes.
func routeCounts(state func() *api.NodeState, r ReverseProxy) func(context.Context) []usage.RouteCounts {
	return func(ctx context.Context) []usage.RouteCounts {
		out := []usage.RouteCounts{}
		if len(routedServices(state())) == 0 {
			return out
		}
		ctx, cancel := context.WithTimeout(ctx, routesTime)
		defer cancel()
		stats, err := r.Stats(ctx)
		if err != nil || stats == nil { // The reverse proxy is still starting.
			return nil
		}
		for _, s := range stats {
			c := usage.RouteCounts{Service: s.Service, Route: s.Route, Errors: s.Requests[5], Durations: s.Durations[:]}
			for _, n := range s.Requests {
				c.Requests += n
			}
			out = append(out, c)
		}
		return out
	}
}

// traffic returns a function that reads the traffic counters of the published ports.
func (m *mesh) traffic(log *zap.Logger) func() map[usage.Port]api.PortTraffic {
	return func() map[usage.Port]api.PortTraffic {
		counted, err := m.Traffic()
		if err != nil {
			log.Warn("cannot read the traffic metrics of some published ports", zap.Error(err))
		}
		out := make(map[usage.Port]api.PortTraffic, len(counted))
		for id, t := range counted {
			out[usage.Port{Protocol: id.Protocol, Number: id.Published}] = api.PortTraffic(t)
		}
		return out
	}
}

// reportTo returns a function that passes task status reports to several receivers.
func reportTo(parts ...func([]api.TaskReport)) func([]api.TaskReport) {
	return func(reports []api.TaskReport) {
		for _, p := range parts {
			p(reports)
		}
	}
}

// sessionState is whether the node has a session with the leader.
type sessionState struct {
	up     atomic.Bool
	starts prometheus.Counter
}

func (s *sessionState) online(yes bool) {
	if yes && !s.up.Load() {
		s.starts.Inc()
	}
	s.up.Store(yes)
}

// timedProposer measures how long changes of the cluster's state take.
type timedProposer struct {
	store.Proposer
	took prometheus.Histogram
}

func (p timedProposer) Apply(ctx context.Context, data []byte) error {
	start := time.Now()
	err := p.Proposer.Apply(ctx, data)
	if err == nil {
		p.took.Observe(time.Since(start).Seconds())
	}
	return err
}
