package orchestrator

import (
	"maps"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/autoscale"
)

// KeepAwake starts a task of a service that is scaled to zero. The service counts as in use until release is called. This
// is for clients such as shoal port-forward, whose connections the nodes do not count.
func (a *Autoscaler) KeepAwake(serviceID string) (release func()) {
	a.tools.add(serviceID, 1, time.Now())
	a.cfg.Asked.Add(serviceID)
	return func() { a.tools.add(serviceID, -1, time.Now()) }
}

// toolUses records the calls of KeepAwake by service ID.
type toolUses struct {
	mu        sync.Mutex
	byService map[string]toolUse
}

type toolUse struct {
	open int
	last time.Time
}

func (u *toolUses) add(serviceID string, delta int, now time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byService == nil {
		u.byService = map[string]toolUse{}
	}
	u.byService[serviceID] = toolUse{u.byService[serviceID].open + delta, now}
}

// limitIdle lowers the idle time of a service's tasks to the time since a tool last used the service.
func (u *toolUses) limitIdle(serviceID string, tasks []autoscale.Task, now time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	use, isUsed := u.byService[serviceID]
	if !isUsed {
		return
	}
	idle := max(0, now.Sub(use.last))
	if use.open > 0 {
		idle = 0
	}
	for i := range tasks {
		tasks[i].Usage.Idle = min(tasks[i].Usage.Idle, idle)
	}
}

// prune drops the records of services that are no longer autoscaled.
func (u *toolUses) prune(autoscaled map[string]*scaled) {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.byService, func(id string, use toolUse) bool { return use.open == 0 && autoscaled[id] == nil })
}

// IsAsleep reports whether an autoscaled service is scaled to zero. The service may also be stopped.
func IsAsleep(s *api.Service) bool {
	isAutoscaled := s.Spec.Labels[api.AutoscaleLabel] != ""
	return isAutoscaled && s.Spec.Mode.Replicated != nil && api.Replicas(s.Spec.Mode) == 0
}
