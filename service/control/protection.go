package control

import (
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// MayOverrideProtection returns an error if a stack is protected, and the caller is no administrator. action says what the
// caller tries, as in "remove service shop_db".
//
// A commit or another automatic change does not count as an administrator's, whoever has set it up: no administrator has
// seen it. The check also holds for a role in log-only mode.
func (c *Control) MayOverrideProtection(stack, action string) error {
	isAdmin := c.rights.Everything()
	if isAdmin && !c.caller.OnBehalf || !releases.IsProtected(c.View(), stack) {
		return nil
	}
	var text string
	if isAdmin {
		text = fmt.Sprintf("a commit or another automatic change may not %s, because stack %s is protected: "+
			`an administrator can make the change by hand, or run "shoal stack unprotect %[2]s" first`, action, stack)
	} else {
		text = fmt.Sprintf("%s may not %s, because stack %s is protected: that requires the admin role", c.rights.Who, action, stack)
	}
	return api.WithReason(errdefs.ErrPermissionDenied.WithMessage(text), api.Reason{Code: api.ReasonStackProtected, Name: stack})
}

// ForRollback returns the Control for the steps that return a stack to an earlier state, and for their dry run. A protected
// stack lets them remove the services and the mounts that were added since, because a rollback may be what ends an outage.
func (c *Control) ForRollback() *Control {
	rollback := *c
	rollback.isRollback = true
	return &rollback
}

// IsRollback reports whether c is the result of ForRollback.
func (c *Control) IsRollback() bool { return c.isRollback }

// keepProtectedStacks returns an error if a transaction takes an object out of a protected stack, and the caller may not.
func (c *Control) keepProtectedStacks(tx *store.Tx) error {
	if c.isRollback {
		return nil
	}
	for was, is := range tx.Changed() {
		if stack, action := departureOf(&tx.View, was, is); stack != "" {
			if err := c.MayOverrideProtection(stack, action); err != nil {
				return err
			}
		}
	}
	return nil
}

// departureOf describes a change by which an object leaves its stack. The stack is "" for other changes. after is the state
// with the change.
func departureOf(after *store.View, was, is api.Object) (stack, action string) {
	var name string
	var before, now map[string]string // These are the object's labels. now stays nil if the object is removed.
	switch was := was.(type) {
	case *api.Service:
		if was.Spec.Labels[api.CanaryOfLabel] != "" || api.IsOnlyForRun(was.Spec.Labels) {
			return "", "" // Such a service is a step of an update or of a one-off command.
		}
		name, before = was.Spec.Name, was.Spec.Labels
		if s, exists := is.(*api.Service); exists {
			now = s.Spec.Labels
		}
		if now[api.CanaryOfLabel] != "" {
			return before[api.StackLabel], "turn service " + name + " into a canary"
		}
		if now[api.OnlyForRunLabel] != "" && before[api.OnlyForRunLabel] == "" {
			return before[api.StackLabel], "keep service " + name + " only for one-off commands"
		}
	case *api.Network:
		name, before = was.Spec.Name, was.Spec.Labels
		if n, exists := is.(*api.Network); exists {
			now = n.Spec.Labels
		}
	case *api.File:
		if was.Retired {
			return "", ""
		}
		name, before = was.Spec.Name, was.Spec.Labels
		if f, exists := after.Files(was.Of).One(store.ByName, name); exists { // This may be a new version.
			now = f.Spec.Labels
		}
	}
	if before[api.StackLabel] == now[api.StackLabel] {
		return "", ""
	}
	return before[api.StackLabel], fmt.Sprintf("remove %s %s from its stack", was.Kind(), name)
}
