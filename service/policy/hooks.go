package policy

import (
	"cmp"
	"maps"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// failingHook returns the name of a lifecycle hook that does not meet a condition, or "". A hook is checked as its
// service with the hook's image, user and privileges, so that a condition such as "not as root" holds for all of a
// task's commands.
func failingHook(p *api.PolicySpec, condition string, s Subject) string {
	if s.Spec == nil || s.Spec.TaskTemplate.ContainerSpec == nil {
		return ""
	}
	for _, stage := range api.LifecycleStages() {
		for i, hook := range stage.Hooks(s.Spec.Labels) {
			if hook.Image == "" && hook.User == "" && !hook.Privileged {
				continue
			}
			subject := asHook(s, hook)
			if ok, _ := meets(condition, subject); !ok && Covers(p, subject) {
				return stage.HookName(i)
			}
		}
	}
	return ""
}

func asHook(s Subject, hook api.LifecycleHook) Subject {
	spec, container := *s.Spec, *s.Spec.TaskTemplate.ContainerSpec
	s.Image = cmp.Or(hook.Image, s.Image)
	container.Image = s.Image
	container.User = cmp.Or(hook.User, container.User)
	spec.TaskTemplate.ContainerSpec = &container
	if hook.Privileged {
		spec.Labels = maps.Clone(spec.Labels)
		spec.Labels[api.PrivilegedLabel] = "true"
	}
	s.Spec = &spec
	return s
}
