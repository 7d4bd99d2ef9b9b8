package orchestrator

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// wantedNetwork is a network that a spec attaches its tasks to.
type wantedNetwork struct {
	id      string
	aliases []string
	fixed   netip.Addr // the virtual IP that the service asks for, or zero
}

// networksOf returns the networks on which the cluster allocates IP addresses for a spec's tasks. The ingress
// network comes first if the spec publishes ports through the routing mesh or has reverse proxy routes. It is
// followed by the networks that the spec names, each once.
func networksOf(v *store.View, spec *swarm.ServiceSpec) ([]wantedNetwork, error) {
	var out []wantedNetwork
	if n := v.Ingress(); n != nil && (api.PublishesIngress(spec) || api.OnIngress(spec.Labels) && len(api.PredefinedOf(&spec.TaskTemplate)) == 0) {
		out = append(out, wantedNetwork{id: n.ID})
	} else if n == nil && api.PublishesIngress(spec) {
		return nil, errors.New("ports are published, but the cluster has no ingress network")
	}
	for _, c := range spec.TaskTemplate.Networks {
		if _, own := api.Predefined(c.Target); own {
			continue // The engine assigns the addresses on its predefined networks.
		}
		n := network(v, c.Target)
		if n == nil {
			return nil, fmt.Errorf("network %s not found", c.Target)
		}
		if !n.NodeLocal() && !slices.ContainsFunc(out, func(w wantedNetwork) bool { return w.id == n.ID }) {
			out = append(out, wantedNetwork{id: n.ID, aliases: c.Aliases, fixed: api.FixedAddress(c)})
		}
	}
	return out, nil
}

// request returns the scheduling requirements of a revision's tasks, including those of their sidecars.
func request(v *store.View, r *api.Revision) (scheduler.Request, error) {
	q, err := ownRequest(v, r)
	if s, ok := v.Services.Get(r.ServiceID); ok && err == nil && r.OneOff == "" && !isSidecar(&r.Spec) {
		addSidecars(v, s, &q, sidecarRevision)
		addAffinity(v, s, &q)
	}
	return q, err
}

// ownRequest returns the scheduling requirements of a revision's tasks. It ignores errors about their networks,
// which are reported when IP addresses are allocated.
func ownRequest(v *store.View, r *api.Revision) (scheduler.Request, error) {
	q, err := scheduler.NewRequest(r)
	if err != nil {
		return q, err
	}
	for _, n := range api.NodeLocalNetworks(&r.Spec.TaskTemplate, v.Networks.Get) {
		q.AddNodeLocal(n)
	}
	networks, _ := networksOf(v, &r.Spec)
	q.Networks = len(networks) > 0
	if c := v.Cluster(); c != nil && len(networks) > 0 {
		q.Pools = c.Pools()
	}
	for _, w := range networks {
		if n, ok := v.Networks.Get(w.id); ok {
			q.On = append(q.On, n)
			q.Encrypted = q.Encrypted || n.Encrypted()
		}
	}
	return q, nil
}

func network(v *store.View, target string) *api.Network {
	if n, ok := v.Networks.Get(target); ok {
		return n
	}
	n, _ := v.Networks.One(store.ByName, target)
	return n
}
