package usage

import (
	"net/netip"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// idle records when each task last had a client connection. It covers only tasks that may be stopped when
// they are idle.
type idle map[string]time.Time

// clients returns a function that reports whether a client's connection to a task counts as activity.
// Connections count only for tasks of services that may scale to zero when idle.
func clients(state *api.NodeState) func(from, task netip.Addr) bool {
	wakes := map[netip.Addr]*api.Wake{}
	if state != nil {
		for _, a := range state.Tasks {
			if e := state.Endpoints[a.Task.ServiceID]; e != nil && e.Wake != nil {
				for _, at := range a.Task.Networks {
					wakes[at.Addr.Addr()] = e.Wake
				}
			}
		}
	}
	return func(from, task netip.Addr) bool { return wakes[task].By(from) }
}

// update updates the tasks' last activity times from a listing of connections. A task without a recorded time
// counts as active just now. All tasks count as active just now if connections cannot be listed.
func (i idle) update(state *api.NodeState, open *connectionCounts, now time.Time) {
	if state == nil {
		return
	}
	for id, a := range state.Tasks {
		if e := state.Endpoints[a.Task.ServiceID]; e == nil || e.Wake == nil {
			delete(i, id)
			continue
		}
		if _, known := i[id]; !known || open == nil {
			i[id] = now
			continue
		}
		for _, at := range a.Task.Networks {
			if last := open.used[at.Addr.Addr()]; last.After(i[id]) {
				i[id] = last
			}
		}
	}
	for id := range i {
		if state.Tasks[id] == nil {
			delete(i, id)
		}
	}
}

// idleTime returns how long a task has had no client connection, as of the last sample. It returns 0 if that
// is unknown.
func (s *Sampler) idleTime(taskID string) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last, ok := s.idle[taskID]; ok {
		return max(0, s.last.At.Sub(last))
	}
	return 0
}
