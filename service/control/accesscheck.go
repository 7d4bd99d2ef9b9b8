package control

import (
	"fmt"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// A response can take a long time, for example when a client follows a log. During that time the caller's
// role may change, or the object may move to another stack. The checks in this file authorize such requests
// again while they run.

// Refreshed returns a Control, the object that performs API operations for a caller, with the caller's
// current permissions. If the caller's access has been revoked, the returned Control permits nothing.
func (c *Control) Refreshed() *Control {
	if c.rights == nil {
		return c
	}
	now, err := c.As(c.caller)
	if err != nil {
		return &Control{core: c.core, caller: c.caller, rights: &access.Grant{Who: c.rights.Who}}
	}
	return now
}

// AccessCheck returns an error if a caller may no longer continue a running operation. Its argument is the
// object that performs the caller's API operations (Control), with the caller's current permissions. An
// AccessCheck is not safe for concurrent use.
type AccessCheck func(now *Control) error

// TaskCheck returns a function (AccessCheck) that checks whether the caller may still continue an operation
// on a task. The check uses the current stack of the task's service, or the last known stack if the service
// was removed.
func (c *Control) TaskCheck(id string, verbs ...access.Verb) AccessCheck {
	v := c.View()
	t, ok := v.Tasks.Get(id)
	if !ok {
		return func(*Control) error { return NotFound(api.KindTask, id) }
	}
	if _, ok := v.Services.Get(t.ServiceID); ok {
		return c.ServiceCheck(t.ServiceID, verbs...)
	}
	return serviceCheck(t.ServiceID, TaskName(v, t), orchestrator.StackOf(v, TaskLabels(v, t)), verbs)
}

// ServiceCheck returns a function (AccessCheck) that checks whether the caller may still continue an
// operation on all tasks of a service.
func (c *Control) ServiceCheck(id string, verbs ...access.Verb) AccessCheck {
	v := c.View()
	s, ok := v.Services.Get(id)
	if !ok {
		return func(*Control) error { return NotFound(api.KindService, id) }
	}
	return serviceCheck(id, s.Spec.Name, orchestrator.StackOf(v, s.Spec.Labels), verbs)
}

func serviceCheck(id, name, first string, verbs []access.Verb) AccessCheck {
	stack := first
	return func(now *Control) error {
		v := now.View()
		if s, ok := v.Services.Get(id); ok {
			stack = orchestrator.StackOf(v, s.Spec.Labels)
		}
		for _, verb := range verbs {
			if now.rights.May(verb, access.Services, stack) {
				continue
			}
			why := now.rights.Reason(verb, access.Services, name, stack)
			if stack != first { // The service has moved to another stack, whose name the caller may not be allowed to see.
				why = fmt.Sprintf("%s may not %s %s %s any more: it has moved to another stack", now.rights.Who, verb, access.Services, name)
			}
			if err := now.denied(why); err != nil {
				return err
			}
		}
		return nil
	}
}
