package deploy

import (
	"slices"

	"shoal/cluster/api"
	"shoal/service/compose"
)

// prepared is the condition that a service's pre-update command (api.BeforeLabel) has succeeded. Every condition of
// depends_on includes it. It only applies to one deployment, and is not stored in a release.
const prepared compose.Condition = api.BeforeLabel

// orderCommands puts each service that has a pre-update command before the services with the same code, so that the order
// in which services release resources cannot prevent them from waiting for the command.
func (p *planner) orderCommands() {
	for _, first := range p.stack.Services {
		if !hasCommand(&first) {
			continue
		}
		for _, then := range p.stack.Services {
			if sameCode(&first, &then) && (p.had[first.Spec.Name].ID != "" || p.had[then.Spec.Name].ID != "") {
				p.stack.Precede(first.Key, then.Key)
			}
		}
	}
}

// waitForCommands returns the operations with additional dependencies on services that have a pre-update command. The
// command is usually a migration, which the new version of every service with the same code needs, and so does a canary.
// A dependency that would close a cycle is left out, because the command may need a service that it depends on.
func waitForCommands(services []Operation) []Operation {
	services = slices.Clone(services)
	for _, first := range services {
		if !hasCommand(first.service) {
			continue
		}
		for i, then := range services {
			if !needsCommandOf(then, first) || waitsFor(services, first.service.Key, then.service.Key) {
				continue
			}
			service := *then.service
			service.After = append(slices.Clip(service.After), compose.Dependency{Key: first.service.Key, Condition: prepared})
			services[i].service = &service
		}
	}
	return services
}

func hasCommand(s *compose.Service) bool { return s.Spec.Labels[api.BeforeLabel] != "" }

// needsCommandOf reports whether an operation must wait for the pre-update command of another service, although
// depends_on does not say so.
func needsCommandOf(then, first Operation) bool {
	dependsOn := func(d compose.Dependency) bool { return d.Key == first.service.Key && d.Condition != compose.Applied }
	switch {
	case then.Verb == VerbKeep || then.Verb == VerbResend || slices.ContainsFunc(then.service.After, dependsOn):
		return false
	case then.service.Spec.Labels[api.CanaryOfLabel] == first.Name:
		return true
	case then.ID == "" && first.ID == "":
		return false // There is no old version to keep, and the first run of the command may need the other service.
	}
	return sameCode(then.service, first.service)
}

// sameCode reports whether two services are built from the same context, or run the same image.
func sameCode(a, b *compose.Service) bool {
	if a.Build != nil && b.Build != nil && a.Build.Context == b.Build.Context {
		return true
	}
	name := a.Spec.Labels[compose.LabelImage] // The image in the spec may be pinned to a digest in only one of the services.
	return name != "" && name == b.Spec.Labels[compose.LabelImage] ||
		a.Spec.TaskTemplate.ContainerSpec.Image == b.Spec.TaskTemplate.ContainerSpec.Image
}

// waitsFor reports whether two keys are the same service, or the first service waits for the second, also indirectly.
func waitsFor(services []Operation, key, other string) bool {
	after := map[string][]compose.Dependency{}
	for _, op := range services {
		after[op.service.Key] = op.service.After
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
