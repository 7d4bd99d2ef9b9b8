package control

import (
	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/audit"
	"shoal/service"
)

// MayReach returns an error unless the caller may give new containers all that those of a service get. Who
// chooses a command for them needs that, even if the service's tasks do not change.
func (c *Control) MayReach(v *store.View, s *api.Service) error {
	if c.rights == nil {
		return nil
	}
	return c.authorizeReach(v, nil, s)
}

// AuditRun adds an entry for a command that the caller runs like a service. facts have no secrets.
func (c *Control) AuditRun(tx *store.Tx, s *api.Service, t *api.Task, facts []string) error {
	e := c.caller.Entry("run", string(api.KindService), s.Spec.Name)
	e.ID, e.Stack, e.Changes = s.ID, service.StackOf(&tx.View, s.Spec.Labels), append([]string{"task " + t.ID}, facts...)
	return audit.Record(tx, []api.AuditEntry{e})
}
