package serviceapi

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// Warnings returns warnings about service settings that Swarm accepts but that have no effect, and about
// requirements that no current node meets. These are not errors, because a suitable node may join later or be
// given the required label. Warnings also checks new reverse proxy routes with DNS servers and nodes, which
// takes at most one second.
func Warnings(ctx context.Context, c *control.Control, ref string) []string {
	v := c.View()
	s, err := control.FindService(v, ref)
	if err != nil {
		return nil // the service was removed in the meantime
	}
	routes := routeapi.Compile(c, v)
	out := slices.Concat(
		misplacedSettings(s),
		api.NoteTexts(routes.Warnings(s)),
		scrapeProblems(v, s),
		preferProblems(v, s),
		sharedNodes(v, s),
		admission.Warnings(v, s.Problems),
		volumeapi.Warnings(v, s),
		emptyVolumeWarnings(&s.Spec),
		secretVariableWarnings(&s.Spec),
	)
	// skip this check for a new service in a stack, because the stack's other services may not be created yet
	if s.Previous != nil || s.Spec.Labels[api.StackLabel] == "" {
		out = slices.Concat(out, absentClients(v, s), missingNearTarget(v, s))
	}
	if s.Spec.TaskTemplate.Placement != nil {
		out = slices.Concat(out, unmetConstraints(v, s), uselessPreferences(s))
	}
	if s.Rollout().Is(api.RolloutRollback, api.RolloutRunning) && s.Previous != nil {
		out = append(out, volumeapi.LostProtection(s.ID, s.Previous, &s.Spec)...)
	}
	old := s.Previous
	if s.Unchanged {
		old = &s.Spec
	}
	return append(out, routeapi.RunCheck(ctx, c, v, routes.Check(s, old))...)
}

// uselessPreferences returns warnings for placement preferences that Swarm accepts but that have no effect on
// how tasks are spread.
func uselessPreferences(s *api.Service) (out []string) {
	for _, pref := range s.Spec.TaskTemplate.Placement.Preferences {
		if d := pref.Spread.SpreadDescriptor; !scheduler.IsProperty(d) {
			out = append(out, fmt.Sprintf("placement preference spread=%s has no effect: no node has that field; "+
				"valid fields are node.labels.<name>, engine.labels.<name>, node.id, node.hostname, node.ip, node.role, "+
				"node.platform.os or node.platform.arch", d))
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
			return control.Invalid("placement preference: only spread is supported")
		}
	}
	return nil
}

// misplacedSettings returns a warning for each shoal setting that is given as a container label instead of a
// service label, where the setting has no effect. This is not an error, because stored services
// may have such labels. There is no warning if the service has the same label with the same value.
func misplacedSettings(s *api.Service) (out []string) {
	c := s.Spec.TaskTemplate.ContainerSpec
	if c == nil {
		return nil
	}
	for _, label := range slices.Sorted(maps.Keys(c.Labels)) {
		value, has := s.Spec.Labels[label]
		if !strings.HasPrefix(label, api.SettingPrefix) || has && value == c.Labels[label] {
			continue
		}
		out = append(out, fmt.Sprintf("label %s=%s has no effect on a container: it is a service setting, so put it under "+
			"deploy.labels in a stack file, or use --label instead of --container-label", label, c.Labels[label]))
	}
	return out
}

// preferProblems returns a warning if a service's api.PreferLabel currently has no effect because no node has
// the label that it names. The label name may be misspelled.
func preferProblems(v *store.View, s *api.Service) []string {
	label := s.Spec.Labels[api.PreferLabel]
	if label == "" {
		return nil
	}
	for n := range v.Nodes.All() {
		if n.Label(label) != "" {
			return nil
		}
	}
	remedy := "set it in the engines' configuration"
	if own := "node.labels."; strings.HasPrefix(strings.ToLower(label), own) {
		remedy = fmt.Sprintf("set it with 'shoal node update --label-add %s=VALUE NODE'", label[len(own):])
	}
	return []string{fmt.Sprintf("label %s=%s has no effect: no node has this label; %s", api.PreferLabel, label, remedy)}
}
