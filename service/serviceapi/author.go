package serviceapi

import (
	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
)

// keepAuthor keeps the limits of whoever wrote a spec that the caller only puts into effect: by a rollback of the
// service or its stack, or by promoting a canary. The caller has not seen what the names in that spec mean.
func keepAuthor(c *control.Control, v *store.View, s, old *api.Service, ch *change) {
	switch {
	case ch.restored != nil:
		c.KeepAuthor(v, s, ch.restored.Requester)
	case ch.Rollback && ch.To == "" && c.Grant().Everything():
		s.Requester = old.PreviousRequester // also if that is unknown, which gives later changes fewer rights
	case ch.Rollback && ch.To == "":
		c.KeepAuthor(v, s, old.PreviousRequester)
	case ch.Rollback:
		if r, err := findRevision(v, old, ch.To); err == nil {
			control.KeepScope(s, r.Scope)
		}
	case ch.promotes != "":
		// A canary without new names adds nothing that a scope limits, and the service keeps the names that it has.
		if canary, err := control.FindService(c.Sees(v), ch.promotes); err == nil && !control.SameNames(&old.Spec, &s.Spec) {
			control.KeepScope(s, canary.Scope())
		}
	}
}
