package httpapi

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// forwardAuditInterval is how long further connections of a caller to the same port of a task get no audit log entry.
// A browser would otherwise exhaust the caller's rate limit in the log.
const forwardAuditInterval = 10 * time.Minute

// auditTool adds the use of a task tool to the audit log.
func (s *server) auditTool(ctx context.Context, action string, target serviceapi.Target, use toolUse) {
	if s.journal == nil {
		return
	}
	e := callerOf(ctx).Entry(action, string(api.KindService), target.Service.Spec.Name)
	e.ID, e.Stack = target.Service.ID, target.Stack
	e.Changes = append([]string{"task " + use.request.TaskID}, use.facts...)
	forward := use.request.Forward
	if forward == nil || s.forwards.isNew(forwardKey{e.Means, e.User, e.Credential, e.From, e.Node, use.request.TaskID, forward.Port}, time.Now()) {
		s.journal.Add(e)
	}
}

type forwardKey struct {
	means, user, credential, from, node, taskID string
	port                                        uint16
}

// auditedForwards records when port forwards were added to the audit log.
type auditedForwards struct {
	mu sync.Mutex
	at map[forwardKey]time.Time
}

// isNew reports whether a connection needs an entry, and if so records the time.
func (a *auditedForwards) isNew(key forwardKey, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now.Sub(a.at[key]) < forwardAuditInterval {
		return false
	}
	if a.at == nil {
		a.at = map[forwardKey]time.Time{}
	}
	maps.DeleteFunc(a.at, func(_ forwardKey, at time.Time) bool { return now.Sub(at) >= forwardAuditInterval })
	a.at[key] = now
	return true
}
