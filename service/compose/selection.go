package compose

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
)

// Selection chooses the part of a project that is deployed, as the arguments of docker compose up do.
type Selection struct {
	// Services holds the names of services in the Compose files. Their profiles are enabled automatically. If it is
	// empty, all services of the enabled profiles are selected.
	Services []string
	// NoDeps leaves out the services that the named services depend on.
	NoDeps bool
	// Scale overrides the numbers of replicas, by service.
	Scale map[string]int
}

// applySelection enables the profiles of the selected services, and sets their numbers of replicas.
func (p *Project) applySelection() (err error) {
	all := p.model.AllServices()
	for _, key := range slices.Concat(p.selection.Services, slices.Sorted(maps.Keys(p.selection.Scale))) {
		if _, ok := all[key]; ok {
			continue
		}
		hint := ""
		if near := nearest.Word(key, slices.Sorted(maps.Keys(all))); near != "" {
			hint = "; did you mean " + near + "?"
		}
		return fmt.Errorf("the Compose files do not define a service named %q%s", key, hint)
	}
	if len(p.selection.Services) > 0 {
		if p.model, err = p.model.WithServicesEnabled(p.selection.Services...); err != nil {
			return err
		}
	}
	for key, replicas := range p.selection.Scale {
		s, enabled := p.model.Services[key]
		if !enabled {
			return fmt.Errorf("cannot scale service %s: its profile is not enabled", key)
		}
		s.Scale = &replicas
		if s.Deploy != nil {
			s.Deploy.Replicas = nil
		}
		p.model.Services[key] = s
	}
	return nil
}

// keepSelected removes the services from a stack that are not selected. This comes after the conversion, because the
// spec of a service can depend on the other services, and must not depend on the selection.
func (p *Project) keepSelected(stack *Stack) {
	if p.semantics != ComposeSemantics {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(p.model.DisabledServices)) {
		stack.Unselected = append(stack.Unselected, scope(stack.Name, key))
	}
	if len(p.selection.Services) == 0 {
		return
	}
	after := map[string][]Dependency{}
	for _, s := range stack.Services {
		after[s.Key] = s.After
	}
	selected := map[string]bool{}
	for todo := slices.Clone(p.selection.Services); len(todo) > 0; todo = todo[1:] {
		if !selected[todo[0]] && !p.selection.NoDeps {
			for _, d := range after[todo[0]] {
				todo = append(todo, d.Key)
			}
		}
		selected[todo[0]] = true
	}
	stack.Unselect(func(s Service) bool { return !selected[s.Key] })
}

// KeyOf returns the Key of the service that has the given name in the Compose files. The two differ for names that the
// cluster does not accept.
func (s *Stack) KeyOf(written string) string {
	return validName(written, maxName-len(scope(s.Name, "")))
}

// ServiceName returns the name in the cluster of the service that has the given name in the Compose files.
func ServiceName(stack, written string) string {
	return scope(stack, (&Stack{Name: stack}).KeyOf(written))
}

// Unselect leaves the services that match as they are in the cluster. Other services do not wait for them.
func (s *Stack) Unselect(matches func(Service) bool) {
	var kept []Service
	left := map[string]bool{}
	for _, service := range s.Services {
		if !matches(service) {
			kept = append(kept, service)
			continue
		}
		left[service.Key] = true
		s.IsPartial = true
		s.Unselected = append(s.Unselected, service.Spec.Name)
		if service.Build != nil {
			service.Build.Unselected = true
			s.Inactive = append(s.Inactive, service)
		}
	}
	for i := range kept {
		kept[i].After = slices.DeleteFunc(kept[i].After, func(d Dependency) bool { return left[d.Key] })
	}
	s.Services = kept
}

// Defines reports whether the Compose files define a service with this name, even if it is not selected.
func (s *Stack) Defines(name string) bool {
	return s.Has(name) || slices.Contains(s.Unselected, name)
}

// errNoService returns the error for a project without services. It names the profiles that would enable some.
func (p *Project) errNoService() error {
	var profiles []string
	for _, s := range p.model.DisabledServices {
		profiles = append(profiles, s.Profiles...)
	}
	if len(profiles) == 0 {
		return errors.New("no service to deploy")
	}
	slices.Sort(profiles)
	return fmt.Errorf("no service to deploy: all services have profiles (%s), and none is enabled: add --profile, or set %s",
		strings.Join(slices.Compact(profiles), ", "), profilesVariable)
}
