// Package decide has the decisions of the leader during a deployment: which service is written next, when a service has
// succeeded or failed, and what the revert of a failure covers. It does no I/O, and does not read the clock.
package decide

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// Step is the part of a deployment that creates, updates or only checks one service.
type Step struct {
	Service *compose.Service
	// Exists is set if the service existed before the deployment, and Changes if the deployment gives it another spec.
	Exists, Changes bool
}

// Prepared is the condition that a service's pre-update command (api.BeforeLabel) has succeeded. Every condition of
// depends_on includes it. It only applies to one deployment, and is not stored in a release.
const Prepared compose.Condition = api.BeforeLabel

// waitForCommands returns the steps with additional dependencies on services that have a pre-update command. The
// command is usually a migration, which the new version of every service with the same code needs, and so does a canary.
// A dependency that would close a cycle is left out, because the command may need a service that it depends on.
func waitForCommands(services []Step) []Step {
	services = slices.Clone(services)
	for _, first := range services {
		if !HasCommand(first.Service) {
			continue
		}
		for i, then := range services {
			if !needsCommandOf(then, first) || waitsFor(services, first.Service.Key, then.Service.Key) {
				continue
			}
			service := *then.Service
			service.After = append(slices.Clip(service.After), compose.Dependency{Key: first.Service.Key, Condition: Prepared})
			services[i].Service = &service
		}
	}
	return services
}

// HasCommand reports whether a service has a pre-update command.
func HasCommand(s *compose.Service) bool { return s.Spec.Labels[api.BeforeLabel] != "" }

// needsCommandOf reports whether a step must wait for the pre-update command of another service, although
// depends_on does not say so.
func needsCommandOf(then, first Step) bool {
	dependsOn := func(d compose.Dependency) bool { return d.Key == first.Service.Key && d.Condition != compose.Applied }
	switch {
	case !then.Changes || slices.ContainsFunc(then.Service.After, dependsOn):
		return false
	case then.Service.Spec.Labels[api.CanaryOfLabel] == first.Service.Spec.Name:
		return true
	case !then.Exists && !first.Exists:
		return false // There is no old version to keep, and the first run of the command may need the other service.
	}
	return SameCode(then.Service, first.Service)
}

// SameCode reports whether two services are built from the same context, or run the same image.
func SameCode(a, b *compose.Service) bool {
	if a.Build != nil && b.Build != nil && a.Build.Context == b.Build.Context {
		return true
	}
	name := a.Spec.Labels[compose.LabelImage] // The image in the spec may be pinned to a digest in only one of the services.
	return name != "" && name == b.Spec.Labels[compose.LabelImage] ||
		a.Spec.TaskTemplate.ContainerSpec.Image == b.Spec.TaskTemplate.ContainerSpec.Image
}

// waitsFor reports whether two keys are the same service, or the first service waits for the second, also indirectly.
func waitsFor(services []Step, key, other string) bool {
	after := map[string][]compose.Dependency{}
	for _, step := range services {
		after[step.Service.Key] = step.Service.After
	}
	for queue := []string{key}; len(queue) > 0; queue = queue[1:] {
		if queue[0] == other {
			return true
		}
		for _, d := range after[queue[0]] {
			queue = append(queue, d.Key)
		}
		delete(after, queue[0])
	}
	return false
}

// startsAfter reports whether the nodes start the tasks of a sidecar after those of the named service.
func startsAfter(s *compose.Service, name string) bool {
	named := func(a api.StartAfter) bool { return a.Service == name }
	return s.Spec.Labels[api.SidecarOfLabel] == name || slices.ContainsFunc(api.StartsAfter(s.Spec.Labels), named)
}

// withoutGroupWaits returns the steps without the waits between the members of a group, except for pre-update
// commands. The nodes order the starts of each replica, and an owner is not ready before its sidecars are.
func withoutGroupWaits(stack string, services []Step) []Step {
	services = slices.Clone(services)
	for i, step := range services {
		if step.Service.Spec.Labels[api.SidecarOfLabel] == "" {
			continue
		}
		service := *step.Service
		service.After = slices.Clone(service.After)
		for j, d := range service.After {
			if d.Condition == compose.Applied || !startsAfter(&service, stack+"_"+d.Key) {
				continue
			}
			service.After[j].Condition = compose.Applied
			if slices.ContainsFunc(services, func(o Step) bool { return o.Service.Key == d.Key && HasCommand(o.Service) }) {
				service.After[j].Condition = Prepared
			}
		}
		services[i].Service = &service
	}
	return services
}

// Migrations returns the conditions that are met once a deployment's migrations have succeeded. A migration is the
// pre-update command of a service that changes, or a job that changes and that another service waits for.
func Migrations(steps []Step) (all []compose.Dependency) {
	for _, step := range steps {
		if !step.Changes {
			continue
		}
		if HasCommand(step.Service) {
			all = append(all, compose.Dependency{Key: step.Service.Key, Condition: Prepared})
		}
		forJob := func(d compose.Dependency) bool { return d.Key == step.Service.Key && d.Condition == compose.Completed }
		waits := func(other Step) bool {
			return slices.ContainsFunc(other.Service.After, forJob)
		}
		if slices.ContainsFunc(steps, waits) {
			all = append(all, compose.Dependency{Key: step.Service.Key, Condition: compose.Completed})
		}
	}
	return all
}
