package serviceapi

import (
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// keepAuthor applies the restrictions of a spec's original author when the caller only reactivates that spec,
// by rolling back the service or its stack or by promoting a canary. The caller has not reviewed what the
// names in that spec refer to.
func keepAuthor(c *control.Control, v *store.View, s, old *api.Service, ch *change) {
	switch {
	case ch.restored != nil:
		c.KeepAuthor(v, s, old, ch.restored.Requester)
	case ch.Rollback && ch.To == "" && c.Grant().Everything():
		// Restore the record of who submitted the previous spec, even if that user is unknown. With an
		// unknown submitter, later changes get fewer permissions.
		s.Requester = old.PreviousRequester
	case ch.Rollback && ch.To == "":
		c.KeepAuthor(v, s, old, old.PreviousRequester)
	case ch.Rollback:
		if r, err := findRevision(v, old, ch.To); err == nil {
			control.KeepLimits(s, r.Scope, r.GuardedImages)
			if r.Adopted != nil {
				control.KeepLimits(s, r.Adopted.Scope, false)
			}
		}
	case ch.promotes != "":
		if canary, err := control.FindService(c.Sees(v), ch.promotes); err == nil {
			keepLimitsOfCanary(s, old, canary)
		}
	}
}

// keepLimitsOfCanary applies the restrictions of a canary's author to whatever the promoted canary adds to a
// service. Names and registries that the service already had were not chosen by that author, so they are not
// restricted.
func keepLimitsOfCanary(s, old, canary *api.Service) {
	var scope *api.Scope
	if !control.SameNames(&old.Spec, &s.Spec) {
		scope = canary.Scope()
	}
	isAuthorsRegistry := control.AddsRegistry(&old.Spec, &s.Spec) || old.Requester.HasGuardedImages()
	control.KeepLimits(s, scope, isAuthorsRegistry && canary.Requester.HasGuardedImages())
}
