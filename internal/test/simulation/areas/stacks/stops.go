package stacks

import (
	"slices"
	"time"

	"shoal/cluster/api"
	"shoal/internal/test/simulation/play"
	"shoal/internal/test/simulation/world"
)

// stopsWithin is how long after a service was removed or scaled down its tasks may be stopped for that reason.
const stopsWithin = 20 * time.Second

// declareStops tells the other areas' checkers which stops and losses the operator has asked for. It does that when a
// service is removed or scaled down, and only if a command of this area allows that change. A deployment therefore excuses
// nothing for the services that it only updates.
func (a *area) declareStops(r *play.Run) {
	r.Hooks.Change = append(r.Hooks.Change, func(_ *world.Host, old, now api.Object) {
		if preview, ok := now.(*api.StackPreview); ok && preview.Ending {
			a.acceptEndOfPreview(r, preview)
		}
		was, ok := old.(*api.Service)
		if !ok || was == nil {
			return
		}
		is, _ := now.(*api.Service)
		if is != nil && api.Replicas(is.Spec.Mode) >= api.Replicas(was.Spec.Mode) || !a.allowsStop(was, is == nil) {
			return
		}
		end := r.Facts.Begin(play.Fact{Kind: play.StopAsked, Service: was.Spec.Name})
		time.AfterFunc(stopsWithin, end)
	})
}

// allowsStop reports whether the operator has asked that a service is removed, or is scaled down.
func (a *area) allowsStop(service *api.Service, removed bool) bool {
	s := a.known(ownerOf(service))
	if s.followed || isCanaryOfFile(service) {
		return true
	}
	return slices.ContainsFunc(s.running, func(op *operation) bool {
		return removed && op.prunes != nil && op.prunes(service.Spec.Name) || !removed && op.scales
	})
}

func everyService(string) bool { return true }
