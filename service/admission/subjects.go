package admission

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/policy"
	"shoal/service"
	"shoal/service/specs"
)

// policySubjects returns what policies look at in a service: one subject for each image, because a
// command can come from any of them. The first one is the container's own image, and has the spec:
// conditions are about both.
func policySubjects(v *store.View, spec *swarm.ServiceSpec) (out []policy.Subject) {
	stack, clients := v.Stack(service.StackOf(v, spec.Labels)), api.Stack{}
	if stable, ok := v.Services.One(store.ByName, spec.Labels[api.CanaryOfLabel]); ok {
		clients = v.Stack(stable.Spec.Labels[api.StackLabel])
	}
	for i, image := range api.ImagesOf(spec) {
		out = append(out, policy.Subject{Stack: stack, Clients: clients, Image: image, Spec: spec, NewImage: true, NewSpec: i == 0})
	}
	return out
}

// markNew marks what is new in the subjects of a spec that replaces another one. A client that sends
// the name of an image without the digest that it was checked with wants no other image, so the spec
// gets the digest again.
func markNew(v *store.View, policies []*api.Policy, old, spec *swarm.ServiceSpec, subjects []policy.Subject, rebuilt bool) {
	had := api.ImagesOf(old)
	moved := subjects[0].Stack.Name != service.StackOf(v, old.Labels) // where other policies may apply
	for i := range subjects {
		s, earlier, rebuilt := &subjects[i], had[:1], rebuilt
		if i > 0 { // only the container's own image is ever rebuilt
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

// setImages gives a spec the images of its subjects.
func setImages(spec *swarm.ServiceSpec, subjects []policy.Subject) {
	var mounted []string
	for _, s := range subjects[1:] {
		mounted = append(mounted, s.Image)
	}
	spec.TaskTemplate.ContainerSpec.Image = subjects[0].Image
	api.SetMountedImages(spec.TaskTemplate.ContainerSpec, mounted)
}

// policiesNamed returns a policy, or all for "", by name.
func policiesNamed(v *store.View, name string) (out []*api.Policy) {
	for p := range v.Policies.All() {
		if name == "" || p.Name == name {
			out = append(out, p)
		}
	}
	slices.SortFunc(out, func(a, b *api.Policy) int { return cmp.Compare(a.Name, b.Name) })
	return out
}
