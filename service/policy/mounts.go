package policy

import (
	"cmp"

	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// RefusesMount returns the condition of an enforced policy that the subject's service meets without any mounts, but not
// with the given mount. It returns "" if there is no such condition.
func RefusesMount(p *api.Policy, s Subject, m mount.Mount) string {
	if p.Spec.Mode != api.PolicyEnforce || !Covers(&p.Spec, s) {
		return ""
	}
	for _, r := range p.Spec.Require {
		// A condition that cannot be evaluated is not met, as in CheckSpec.
		with, _ := meets(r.Expr, s.withMounts(m))
		without, _ := meets(r.Expr, s.withMounts())
		if without && !with {
			return cmp.Or(r.Message, r.Expr)
		}
	}
	return ""
}

func (s Subject) withMounts(mounts ...mount.Mount) Subject {
	container := api.Clone(s.Spec.TaskTemplate.ContainerSpec)
	container.Mounts = mounts
	s.Spec = api.Clone(s.Spec)
	s.Spec.TaskTemplate.ContainerSpec = container
	return s
}
