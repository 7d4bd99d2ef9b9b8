package serviceapi

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rules/isolation"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// isolate applies the isolation of a stack to the spec that one of its services is about to get. A spec that a client has
// isolated itself can allow the stack more: "stack allow" and "--allow" send such specs.
func (ch *change) isolate(tx *store.Tx, old *api.Service, w *wanted) error {
	name := w.spec.Labels[api.StackLabel]
	if ch.isFromBackup() {
		return nil // The restore has isolated the spec, and stores the isolation with the data.
	}
	stack := releases.IsolationOf(&tx.View, name)
	stored := releases.Stack(&tx.View, name).Isolation
	switch {
	case stack == nil && stored != nil:
		return releases.PutIsolation(tx, name, nil) // The record belongs to a removed stack with this name.
	case stack == nil, isOnlyStopped(old, w):
		return nil
	}
	allowed := stack.Allowed
	if asked, _ := isolation.Allowed(w.spec.Labels); !ch.Rollback && ch.restored == nil {
		allowed = isolation.Union(allowed, asked)
	}
	if err := ch.isolateSpec(&tx.View, old, w, allowed); err != nil {
		return err
	}
	if stored != nil && slices.Equal(stored.Allowed, allowed) {
		return nil
	}
	return releases.PutIsolation(tx, name, &api.StackIsolation{Allowed: allowed})
}

// isOnlyStopped reports whether a change only stops a service, as before a preview environment gets its data.
func isOnlyStopped(old *api.Service, w *wanted) bool {
	return old != nil && w.spec.Labels[api.RestoringDataLabel] != "" && (&api.Service{Spec: w.spec}).Settings().Stopped
}

func (ch *change) isolateSpec(v *store.View, old *api.Service, w *wanted, allowed []api.Allowance) error {
	stack := w.spec.Labels[api.StackLabel]
	isOwn := func(target string) bool {
		n, err := control.FindNetwork(v, target)
		return err == nil && n.Spec.Labels[api.StackLabel] == stack
	}
	asked, isMarked := isolation.Allowed(w.spec.Labels)
	isAllowed := func(a api.Allowance) bool { return slices.Contains(allowed, a) }
	var needed []api.Allowance
	switch {
	case ch.Rollback:
		// The tasks would run the stored revision, which cannot be changed.
		needed = isolation.Used(&w.spec, isOwn)
		if r, exists := v.Revisions.Get(w.revision); exists && slices.Contains(isolation.Used(&r.Spec, isOwn), api.AllowOutbound) {
			needed = append(needed, api.AllowOutbound)
		}
		present := isolation.Used(&old.Spec, isOwn)
		needed = slices.DeleteFunc(needed, func(a api.Allowance) bool { return slices.Contains(present, a) })
	case !isMarked || slices.ContainsFunc(asked, func(a api.Allowance) bool { return !isAllowed(a) }):
		if isMarked { // The withheld routes and ports are still those of the original, so they must not come back.
			allowed = slices.DeleteFunc(asked, func(a api.Allowance) bool { return !isAllowed(a) })
		}
		w.spec = specs.Copy(w.spec)
		if _, err := isolation.Isolate(&w.spec, allowed, isOwn); err != nil {
			return control.Invalid("%v", err)
		}
		w.isolationNote = isolation.Describe(stack, allowed)
	case slices.Contains(isolation.Used(&w.spec, isOwn), api.AllowOutbound):
		// A port or a route that a user adds to an isolated spec is deliberate. Outbound connections can be a side effect.
		needed = []api.Allowance{api.AllowOutbound}
	}
	if needed = slices.DeleteFunc(needed, isAllowed); len(needed) > 0 {
		return control.Invalid("service %s would not be isolated, and stack %s has a copy of real data: "+
			"if that is intended, run 'shoal stack allow %[2]s %s' first", w.spec.Name, stack, needed[0])
	}
	return nil
}

// forgetUnisolated keeps an automatic rollback from returning a service to the spec that it had before its isolation.
func forgetUnisolated(s *api.Service) {
	if s.Previous != nil && s.Spec.Labels[api.IsolationLabel] != "" && s.Previous.Labels[api.IsolationLabel] == "" {
		s.Previous, s.PreviousRevision, s.PreviousRequester = nil, "", nil
	}
}
