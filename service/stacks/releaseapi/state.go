// Package releaseapi implements the API operations on stack releases and preview environments.
package releaseapi

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

// stateOf returns the current state of a stack. The dependencies between the services are copied from the
// earlier state.
func stateOf(v *store.View, stack string, earlier *releases.State) *releases.State {
	r := stateReader{view: v, stack: stack, seen: map[string]bool{}}
	r.Sources = variableapi.SourcesOf(v, stack)
	for _, f := range filesOf(v, stack) {
		r.seen[f.ID] = true
		r.Files = append(r.Files, released(f))
	}
	for s := range v.Services.By(store.ByStack, stack) {
		one := r.service(s, s.Spec, s.Revision)
		one.Requester, one.Completed = s.Requester, serviceapi.JobCompleted(v, s)
		one.Rollout = s.Rollout().ID
		if was := earlier.Service(one.Name); was != nil {
			one.After = was.After
		}
		r.Services = append(r.Services, one)
	}
	slices.SortFunc(r.Services, func(a, b releases.Service) int { return strings.Compare(a.Name, b.Name) })
	r.Volumes = releases.PresentVolumes(v, r.Services)
	return &r.State
}

// CurrentState returns a stack as its next release would have it.
func CurrentState(v *store.View, stack string) (*releases.State, error) {
	_, is, err := historyOf(v, stack).states()
	return is, err
}

// stateReader collects the networks, secrets and configs that the services of a stack refer to.
type stateReader struct {
	releases.State
	view  *store.View
	stack string
	seen  map[string]bool // IDs of the secrets, configs and networks already added to State
}

// service converts a service, with either its current or its previous spec, to the form that is stored in a release.
func (r *stateReader) service(s *api.Service, spec swarm.ServiceSpec, revision string) releases.Service {
	out := releases.Service{Name: spec.Name, Spec: specs.Copy(serviceapi.WrittenSpec(r.view, s, spec))}
	task := &out.Spec.TaskTemplate
	if rev, ok := r.view.Revisions.Get(revision); ok {
		out.Images, out.Unprepared = rev.Images, orchestrator.Unprepared(s, rev)
	}
	out.RegistryAuth = secret.New(s.RegistryAuthFor(task.ContainerSpec.Image))
	out.Followed = s.Followed != nil && s.Followed.Last == task.ContainerSpec.Image
	for i, a := range task.Networks {
		n, ok := r.view.Networks.Get(a.Target)
		if !ok {
			continue // the network belongs to the local Docker engine, not to the cluster
		}
		task.Networks[i].Target = n.Spec.Name
		if n.Spec.Labels[api.StackLabel] == r.stack && !r.seen[n.ID] {
			r.seen[n.ID] = true
			r.Networks = append(r.Networks, RequestFor(n))
		}
	}
	mapFileIDs(task.ContainerSpec, func(kind api.Kind, _, id string) string {
		f, ok := r.view.Files(kind).Get(id)
		if !ok || f.Spec.Labels[api.StackLabel] != r.stack {
			// do not pin a secret or config from outside the stack: a rollback must not revert a password
			// that was changed later
			return ""
		}
		if !r.seen[id] {
			r.seen[id] = true
			r.Older = append(r.Older, released(f))
		}
		return id
	})
	return out
}

// mapFileIDs replaces the IDs in a container spec's references to secrets and configs. c is a shallow copy
// that shares these references with the original spec, so they are cloned first.
func mapFileIDs(c *swarm.ContainerSpec, to func(kind api.Kind, name, id string) string) {
	c.Secrets, c.Configs = slices.Clone(c.Secrets), slices.Clone(c.Configs)
	for i, r := range c.Secrets {
		c.Secrets[i] = api.Clone(r)
		c.Secrets[i].SecretID = to(api.KindSecret, r.SecretName, r.SecretID)
	}
	for i, r := range c.Configs {
		c.Configs[i] = api.Clone(r)
		c.Configs[i].ConfigID = to(api.KindConfig, r.ConfigName, r.ConfigID)
	}
}

func released(f *api.File) api.ReleasedFile {
	return api.ReleasedFile{Kind: f.Of, Name: f.Spec.Name, ID: f.ID, Version: f.Number}
}

// RequestFor returns the request that recreates a network.
func RequestFor(n *api.Network) network.CreateRequest {
	o := network.CreateOptions{
		Driver:     n.Driver(),
		Scope:      n.Spec.Scope,
		Labels:     n.Spec.Labels,
		Internal:   n.Spec.Internal,
		Attachable: n.Spec.Attachable,
		ConfigFrom: n.Spec.ConfigFrom,
	}
	if n.IPv6.IsValid() || n.Spec.IPv6Enabled {
		o.EnableIPv6 = new(true)
	}
	if d := n.Spec.DriverConfiguration; d != nil {
		o.Options = d.Options
	}
	if ipam := n.Spec.IPAMOptions; ipam != nil && len(ipam.Configs) > 0 {
		o.IPAM = &network.IPAM{Driver: ipam.Driver.Name, Options: ipam.Driver.Options}
		for _, c := range ipam.Configs {
			o.IPAM.Config = append(o.IPAM.Config, network.IPAMConfig{Subnet: c.Subnet, IPRange: c.Range, Gateway: c.Gateway})
		}
	}
	return network.CreateRequest{Name: n.Spec.Name, CreateOptions: o}
}

// filesOf returns the current versions of a stack's secrets and configs.
func filesOf(v *store.View, stack string) (out []*api.File) {
	for _, files := range []*store.Table[*api.File]{&v.Secrets, &v.Configs} {
		for f := range files.All() {
			if !f.Retired && f.Spec.Labels[api.StackLabel] == stack {
				out = append(out, f)
			}
		}
	}
	return out
}

func networksOf(v *store.View, stack string) (out []*api.Network) {
	for n := range v.Networks.All() {
		if n.Spec.Labels[api.StackLabel] == stack {
			out = append(out, n)
		}
	}
	return out
}

func hasServices(v *store.View, stack string) bool {
	_, ok := v.Services.One(store.ByStack, stack)
	return ok
}

// exists reports whether a stack has any of the objects that "stack rm" removes.
func exists(v *store.View, stack string) bool {
	return hasServices(v, stack) || len(networksOf(v, stack)) > 0 || len(filesOf(v, stack)) > 0
}
