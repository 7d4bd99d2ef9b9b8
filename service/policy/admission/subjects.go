package admission

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/policy"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// policySubjects returns the inputs (subjects) on which admission policies are evaluated for a service. There
// is one subject per image, because a container can run programs from any of its images. The first subject is
// the container's main image. That subject also represents the service spec, because policy conditions refer
// to both the image and the spec.
func policySubjects(v *store.View, spec *swarm.ServiceSpec) (out []policy.Subject) {
	stack, clients := v.Stack(orchestrator.StackOf(v, spec.Labels)), api.Stack{}
	if stable, ok := v.Services.One(store.ByName, spec.Labels[api.CanaryOfLabel]); ok {
		clients = v.Stack(stable.Spec.Labels[api.StackLabel])
	}
	for i, image := range api.ImagesOf(spec) {
		out = append(out, policy.Subject{Stack: stack, Clients: clients, Image: image, Spec: spec, NewImage: true, NewSpec: i == 0})
	}
	return out
}

// markNew marks which images and whether the spec have changed compared to the old spec. If a client sends an
// image name without the digest that the image was checked with, it is not asking for a different image, so
// markNew restores that digest in the spec.
func markNew(v *store.View, policies []*api.Policy, old, spec *swarm.ServiceSpec, subjects []policy.Subject, rebuilt bool) {
	had := api.ImagesOf(old)
	moved := subjects[0].Stack.Name != orchestrator.StackOf(v, old.Labels) // Different policies may apply in another stack.
	for i := range subjects {
		s, earlier, rebuilt := &subjects[i], had[:1], rebuilt
		if i > 0 { // Only the container's main image can be rebuilt, not mounted images.
			earlier, rebuilt = had[1:], false
		}
		if !rebuilt && slices.ContainsFunc(policies, func(p *api.Policy) bool { return policy.Covers(&p.Spec, *s) && policy.NeedsFacts(&p.Spec) }) {
			s.Image = api.KeepDigest(s.Image, earlier)
		}
		s.NewImage = rebuilt || moved || !slices.Contains(earlier, s.Image)
	}
	setImages(spec, subjects)
	subjects[0].NewSpec = !specs.SameButScale(old, spec)
}

// setImages copies the images from the policy subjects back into the spec.
func setImages(spec *swarm.ServiceSpec, subjects []policy.Subject) {
	var extra []string
	for _, s := range subjects[1:] {
		extra = append(extra, s.Image)
	}
	spec.TaskTemplate.ContainerSpec.Image = subjects[0].Image
	api.SetExtraImages(spec, extra)
}

// policiesNamed returns the policy with the given name, or all policies if name is "", sorted by name.
func policiesNamed(v *store.View, name string) (out []*api.Policy) {
	for p := range v.Policies.All() {
		if name == "" || p.Name == name {
			out = append(out, p)
		}
	}
	slices.SortFunc(out, func(a, b *api.Policy) int { return cmp.Compare(a.Name, b.Name) })
	return out
}
