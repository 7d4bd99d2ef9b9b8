package compose

import (
	"bytes"
	"maps"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/sets"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// redeployment returns the stack that applies the differences between earlier conversions and the next conversion to the
// running services. changed names the variables that differ. Everything else stays as it runs: built and pinned images,
// project files, and manual changes.
func redeployment(earlier []*Stack, next *Stack, changed []string, running []swarm.ServiceSpec) (*Stack, error) {
	out := &Stack{Name: next.Name, Semantics: next.Semantics, Sources: next.Sources}
	for _, was := range earlier {
		if err := checkSameObjects(was, next); err != nil {
			return nil, err
		}
	}
	if err := out.addChangedFiles(earlier, next, changed); err != nil {
		return nil, err
	}
	services, selected := map[string]Service{}, map[string]bool{}
	for i, s := range next.Services {
		at := slices.IndexFunc(running, func(spec swarm.ServiceSpec) bool { return spec.Name == s.Spec.Name })
		if at < 0 || api.IsOnlyForRun(running[at].Labels) {
			out.Missing = append(out.Missing, s.Spec.Name)
			continue // The service was removed by hand, or has never been deployed.
		}
		spec := running[at]
		for _, was := range earlier {
			if err := checkSameFiles(was.Services[i], s, running[at]); err != nil {
				return nil, err
			}
			// A restriction that the service runs without is not part of the change, and could cut its network.
			s.Restrictions = sets.Without(s.Restrictions, was.Services[i].Restrictions)
			var err error
			if spec, err = applyDifference(was.Services[i].Spec, s.Spec, spec); err != nil {
				return nil, err
			}
		}
		selected[s.Key] = len(Differences(running[at], spec)) > 0 || out.hasFileOf(spec)
		s.Spec, s.Build = spec, nil
		if s.Pull == PullAlways {
			s.Pull = "" // A new value is no reason for a new image.
		}
		services[s.Key] = s
	}
	out.addSelected(services, selected, running)
	return out, nil
}

// checkSameObjects returns an error unless two conversions have the same services and networks.
func checkSameObjects(was, next *Stack) error {
	sameName := func(a, b Service) bool { return a.Spec.Name == b.Spec.Name }
	switch {
	case !slices.EqualFunc(was.Services, next.Services, sameName):
		return errNeedsFiles("the change adds or removes a service")
	case !specs.Same(was.Networks, next.Networks) || !slices.Equal(was.External, next.External):
		return errNeedsFiles("the change affects a network")
	}
	return nil
}

// checkSameFiles returns an error if two conversions of a service differ in their build, or in what they mount.
func checkSameFiles(was, next Service, running swarm.ServiceSpec) error {
	a, b := was.Spec.TaskTemplate.ContainerSpec, next.Spec.TaskTemplate.ContainerSpec
	isBuilt := next.Build != nil && api.IsBuilt(specs.ImageOf(&running))
	sameProjectFiles := was.Spec.Labels[api.ProjectFilesLabel] == next.Spec.Labels[api.ProjectFilesLabel]
	switch {
	case isBuilt && (a.Image != b.Image || !sameBuild(was.Build, next.Build)):
		return errNeedsFiles("the change affects the build of service %s", running.Name)
	case !specs.Same(a.Mounts, b.Mounts) || !specs.Same(a.Secrets, b.Secrets) || !specs.Same(a.Configs, b.Configs) || !sameProjectFiles:
		return errNeedsFiles("the change affects what service %s mounts", running.Name)
	case !specs.Same(was.Spec.TaskTemplate.Networks, next.Spec.TaskTemplate.Networks):
		return errNeedsFiles("the change affects the networks of service %s", running.Name)
	case api.Job(was.Spec.Mode) != api.Job(next.Spec.Mode) || api.Global(was.Spec.Mode) != api.Global(next.Spec.Mode):
		return errNeedsFiles("the change affects the mode of service %s", running.Name)
	}
	return nil
}

// sameBuild reports whether two builds give the same image. As with Docker's build cache, their secrets do not count.
func sameBuild(a, b *Build) bool {
	inputsOf := func(build Build) Build {
		build.Secrets, build.Refused, build.Warnings = nil, nil, nil
		return build
	}
	return a != nil && reflect.DeepEqual(inputsOf(*a), inputsOf(*b))
}

// addChangedFiles adds the secrets and configs whose content depends on the change.
func (s *Stack) addChangedFiles(earlier []*Stack, next *Stack, changed []string) error {
	for _, o := range next.Secrets {
		variable, isReference := api.ReferencedVariable(o.Data)
		differs := func(was *Stack) bool {
			return !slices.ContainsFunc(was.Secrets, func(had swarm.SecretSpec) bool { return specs.Same(had, o) })
		}
		if isReference && slices.Contains(changed, variable) || slices.ContainsFunc(earlier, differs) {
			s.Secrets = append(s.Secrets, o)
		}
	}
	for _, o := range next.Configs {
		differs := func(was *Stack) bool {
			return !slices.ContainsFunc(was.Configs, func(had swarm.ConfigSpec) bool { return specs.Same(had, o) })
		}
		if !slices.ContainsFunc(earlier, differs) {
			continue
		}
		if bytes.HasPrefix(o.Data, []byte(unreadFile)) {
			return errNeedsFiles("the change affects config %s, whose content is a file", o.Name)
		}
		s.Configs = append(s.Configs, o)
	}
	return nil
}

// hasFileOf reports whether a service uses a secret or config that the stack writes.
func (s *Stack) hasFileOf(spec swarm.ServiceSpec) bool {
	box := spec.TaskTemplate.ContainerSpec
	return slices.ContainsFunc(box.Secrets, func(r *swarm.SecretReference) bool { return s.Makes("secret", r.SecretName) }) ||
		slices.ContainsFunc(box.Configs, func(r *swarm.ConfigReference) bool { return s.Makes("config", r.ConfigName) })
}

// addSelected adds the selected services, those that restart with them, and their dependencies, as "up SERVICE..." would.
func (s *Stack) addSelected(services map[string]Service, selected map[string]bool, running []swarm.ServiceSpec) {
	selectAll(selected, func(key string) (restarting []string) {
		for _, other := range services {
			if slices.ContainsFunc(other.After, func(d Dependency) bool { return d.Restart && d.Key == key }) {
				restarting = append(restarting, other.Key)
			}
		}
		return restarting
	})
	selectAll(selected, func(key string) (dependencies []string) {
		for _, d := range services[key].After {
			dependencies = append(dependencies, d.Key)
		}
		return dependencies
	})
	for _, key := range slices.Sorted(maps.Keys(services)) {
		service := services[key]
		if !selected[key] {
			continue
		}
		service.After = slices.DeleteFunc(service.After, func(d Dependency) bool { return services[d.Key].Key == "" })
		s.Services = append(s.Services, service)
		for _, n := range service.Spec.TaskTemplate.Networks {
			s.External = append(s.External, n.Target)
		}
	}
	slices.Sort(s.External)
	s.External = slices.Compact(s.External)
	for _, spec := range running {
		if !s.Has(spec.Name) {
			s.Unselected = append(s.Unselected, spec.Name)
		}
	}
}

// selectAll selects everything that can be reached from a selected key.
func selectAll(selected map[string]bool, reachable func(key string) []string) {
	maps.DeleteFunc(selected, func(_ string, isSelected bool) bool { return !isSelected })
	for todo := slices.Collect(maps.Keys(selected)); len(todo) > 0; todo = todo[1:] {
		for _, key := range reachable(todo[0]) {
			if !selected[key] {
				selected[key] = true
				todo = append(todo, key)
			}
		}
	}
}
