package serviceapi

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// checkExposure refuses a change that opens something private by accident. What is open already stays open, and a
// rollback or a restore may bring it back. The spec must refer to its networks by ID.
func (ch *change) checkExposure(v *store.View, s, old *api.Service) error {
	if ch.Rollback || ch.restored != nil || ch.plansRestore {
		return nil
	}
	if err := checkPreviewAccess(v, s, old); err != nil {
		return err
	}
	if err := routeapi.CheckLogin(v, s, old); err != nil {
		return err
	}
	return routeapi.CheckBypasses(v, s, old)
}

// checkPreviewAccess refuses new published ports and external networks that the owner of the original stack has not allowed
// a preview environment. The client leaves them out of a deployment, so this stops other clients and commands.
func checkPreviewAccess(v *store.View, s, old *api.Service) error {
	stored, isPreview := v.StackPreviews.One(store.ByName, orchestrator.StackOf(v, s.Spec.Labels))
	if !isPreview {
		return nil
	}
	preview, had := control.WithBranchAllowances(v, stored), &swarm.ServiceSpec{}
	if old != nil && orchestrator.StackOf(v, old.Spec.Labels) == preview.Stack {
		had = &old.Spec
	}
	for _, p := range api.PortsOf(&s.Spec) {
		if !preview.MayPublish() && !slices.Contains(api.PortsOf(had), p) {
			return control.Invalid("preview %s may not publish %s: %s", preview.Stack, portName(p), preview.HowToAllowPorts())
		}
	}
	if err := checkPreviewBypasses(&preview, &s.Spec, had); err != nil {
		return err
	}
	for _, n := range slices.Concat(networksNamed(v, s), api.PredefinedOf(&s.Spec.TaskTemplate)) {
		isAttached := slices.ContainsFunc(had.TaskTemplate.Networks, func(a swarm.NetworkAttachmentConfig) bool { return a.Target == n.ID })
		if !isAttached && n.Spec.Labels[api.StackLabel] != preview.Stack && !preview.MayJoin(n.Spec.Name) {
			return control.Invalid("preview %s may not use the external network %s: %s",
				preview.Stack, n.Spec.Name, preview.HowToAllowNetwork(n.Spec.Name))
		}
	}
	return nil
}

// checkPreviewBypasses refuses a new way around the login of a private preview environment.
func checkPreviewBypasses(preview *api.StackPreview, spec, had *swarm.ServiceSpec) error {
	if !preview.IsPrivate() {
		return nil
	}
	before := route.RoutedPorts(had, api.HTTPLabels(had.Labels))
	for _, p := range route.RoutedPorts(spec, api.HTTPLabels(spec.Labels)) {
		if !slices.Contains(before, p) {
			return control.Invalid("%s of service %s would let every client bypass the login of preview %s: remove the port, or %s",
				portName(p), spec.Name, preview.Stack, preview.HowToAllowPublic())
		}
	}
	return nil
}
