package control

import (
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// MayReach returns an error unless the caller may give new containers access to everything that a service's
// containers can access. A caller needs this permission to run a custom command with the service's settings,
// even though the service's tasks do not change.
func (c *Control) MayReach(v *store.View, s *api.Service) error {
	if c.rights == nil {
		return nil
	}
	return c.authorizeTaskPrivileges(v, nil, s)
}

// AuditRun adds an audit log entry for a one-off command that the caller runs with a service's settings.
// facts must not contain secrets.
func (c *Control) AuditRun(tx *store.Tx, s *api.Service, t *api.Task, facts []string) error {
	e := c.caller.Entry("run", string(api.KindService), s.Spec.Name)
	e.ID, e.Stack, e.Changes = s.ID, orchestrator.StackOf(&tx.View, s.Spec.Labels), append([]string{"task " + t.ID}, facts...)
	return audit.Record(tx, []api.AuditEntry{e})
}
