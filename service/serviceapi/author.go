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
		c.KeepAuthor(v, s, old, ch.restored.Requester)
	case ch.Rollback && ch.To == "" && c.Grant().Everything():
		s.Requester = old.PreviousRequester // also if that is unknown, which gives later changes fewer rights
	case ch.Rollback && ch.To == "":
		c.KeepAuthor(v, s, old, old.PreviousRequester)
	case ch.Rollback:
		if r, err := findRevision(v, old, ch.To); err == nil {
			control.KeepLimits(s, r.Scope, r.GuardedImages)
		}
	case ch.promotes != "":
		if canary, err := control.FindService(c.Sees(v), ch.promotes); err == nil {
			keepLimitsOfCanary(s, old, canary)
		}
	}
}

// keepLimitsOfCanary limits what a promoted canary adds to a service. The names and registries that the service had
// before are not the choice of the canary's author.
func keepLimitsOfCanary(s, old, canary *api.Service) {
	var scope *api.Scope
	if !control.SameNames(&old.Spec, &s.Spec) {
		scope = canary.Scope()
	}
	isAuthorsRegistry := control.AddsRegistry(&old.Spec, &s.Spec) || old.Requester.HasGuardedImages()
	control.KeepLimits(s, scope, isAuthorsRegistry && canary.Requester.HasGuardedImages())
}
