package usage

import (
	"context"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Record takes measurements for the usage history until ctx is canceled. It reads fewer metrics than Sample
// and shares only the cached cgroup paths with it, not the cached sample, so that it never causes an older
// sample to be reported to the leader.
func (s *Sampler) Record(ctx context.Context) error {
	next := time.NewTicker(api.HistoryStep)
	defer next.Stop()
	for {
		s.record(ctx)
		select {
		case <-next.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *Sampler) record(ctx context.Context) {
	loads, ok := s.loads()
	if !ok {
		s.cfg.History.interrupt()
		return
	}
	now := time.Since(s.cfg.History.start)
	var routes []RouteCounts
	if s.cfg.Routes != nil {
		routes = s.cfg.Routes(ctx)
	}
	s.cfg.History.add(now, loads, routes, s.cfg.RouteBounds)
}

// History returns the resource usage of this node's tasks during the last hour.
func (s *Sampler) History(q api.UsageHistoryQuestion) (api.NodeUsageHistory, error) {
	return s.cfg.History.Answer(q)
}

// loads returns the resource usage of each task. ok is false if the node does not know its tasks yet.
func (s *Sampler) loads() (out []load, ok bool) {
	state := s.cfg.State()
	if state == nil {
		return nil, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var open *connectionCounts
	if len(state.Tasks) > 0 { // Even an empty listing makes the kernel walk its whole hash table.
		open = s.connections.count(s.cfg.Flows, hostAddrs, clients(state), time.Now())
	}
	s.running(func(id string, p *place) bool {
		a := state.Tasks[id]
		if a == nil { // The task has just been added or removed.
			return true
		}
		used, running := p.cpuSeconds()
		if !running {
			return false
		}
		l := load{service: a.Task.ServiceID, task: id, cpuSeconds: used, memory: p.workingSet()}
		l.connections = open.of(state, id, func() (n uint64) {
			if p.networkCounts != "" {
				_, n = tcpCounts(p.networkCounts)
			}
			return n
		})
		out = append(out, l)
		return true
	})
	return out, true
}
