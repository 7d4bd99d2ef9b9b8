package serviceapi

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/lb/routeapi"
	"shoal/service/admission"
	"shoal/service/scheduler"
	"shoal/service/volumeapi"
)

// Warnings returns what a service asks for that Swarm accepts but that has no effect,
// or that no current node meets. A suitable node may join later, or get the label. It also asks
// name servers and nodes about new HTTP routes, which takes a second at most.
func Warnings(ctx context.Context, c *control.Control, ref string) []string {
	v := c.View()
	s, err := control.FindService(v, ref)
	if err != nil {
		return nil // removed in the meantime
	}
	routes := routeapi.Compile(c, v)
	out := slices.Concat(misplacedSettings(s), routes.Warnings(s), scrapeProblems(v, s), preferProblems(v, s), admission.Warnings(v, s.Problems), volumeapi.Warnings(v, s))
	if s.Previous != nil || s.Spec.Labels[api.StackLabel] == "" { // else the others of a new stack may follow
		out = append(out, absentClients(v, s)...)
	}
	if s.Spec.TaskTemplate.Placement != nil {
		out = slices.Concat(out, unmetConstraints(v, s), uselessPreferences(s))
	}
	if u := s.UpdateStatus; u != nil && u.State == swarm.UpdateStateRollbackStarted && s.Previous != nil {
		out = append(out, volumeapi.LostProtection(s.ID, s.Previous, &s.Spec)...)
	}
	old := s.Previous
	if s.Unchanged {
		old = &s.Spec
	}
	return append(out, routeapi.RunCheck(ctx, c, v, routes.Check(s, old))...)
}

// uselessPreferences returns warnings for preferences that Swarm accepts but that
// spread nothing.
func uselessPreferences(s *api.Service) (out []string) {
	for _, pref := range s.Spec.TaskTemplate.Placement.Preferences {
		if d := pref.Spread.SpreadDescriptor; !scheduler.IsProperty(d) {
			out = append(out, fmt.Sprintf("placement preference spread=%s has no effect: no node has that; it is node.labels.<name>, engine.labels.<name>, node.id, node.hostname, node.ip, node.role, node.platform.os or node.platform.arch", d))
		}
	}
	return out
}

func unmetConstraints(v *store.View, s *api.Service) []string {
	constraints, err := scheduler.ParseConstraints(s.Spec.TaskTemplate.Placement.Constraints)
	if err != nil || len(constraints) == 0 {
		return nil
	}
	unmet := scheduler.Unmet(constraints, v.Nodes.All())
	if len(unmet) == 0 {
		return nil
	}
	what := "the constraint"
	if len(unmet) > 1 {
		what = "all of the constraints"
		if len(unmet) < len(constraints) {
			what = "any of the constraints"
		}
	}
	var names []string
	for _, c := range unmet {
		names = append(names, c.String())
	}
	return []string{fmt.Sprintf("no node meets %s %s now: service %s gets no new task until one does; see 'shoal node ls' and 'shoal explain %s'",
		what, strings.Join(names, ", "), s.Spec.Name, s.Spec.Name)}
}

// validatePlacement rejects constraints that no node can ever meet. Swarm accepts
// constraints on unknown fields and leaves the tasks pending without a message.
func validatePlacement(p *swarm.Placement) error {
	if p == nil {
		return nil
	}
	if _, err := scheduler.ParseConstraints(p.Constraints); err != nil {
		return err
	}
	for _, pref := range p.Preferences {
		if pref.Spread == nil {
			return control.Invalid("placement preference: only spread is known")
		}
	}
	return nil
}
