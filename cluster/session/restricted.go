package session

import (
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// A node whose tasks accept only certain clients must know the service of every task on those tasks'
// networks. Such networks are called restricted, and remote task entries there include the service. A
// network stays restricted for as long as this node is the leader, because the tasks of a removed service may
// still be finishing their open connections.

// restrictNetworks returns the networks that have allow-from restrictions as of a store view, and the IDs of
// the networks that have newly become restricted.
func restrictNetworks(known map[string]bool, v *store.View, dirty []store.Dirty, all bool) (now map[string]bool, fresh []string) {
	add := func(id string) {
		if !known[id] && !slices.Contains(fresh, id) {
			fresh = append(fresh, id)
		}
	}
	network := func(n *api.Network) {
		if n.Spec.Labels[api.AllowFromLabel] != "" {
			add(n.ID)
		}
	}
	service := func(s *api.Service) {
		if s.Spec.Labels[api.AllowFromLabel] == "" {
			return
		}
		for t := range v.Tasks.By(store.ByService, s.ID) {
			for _, at := range t.Networks {
				add(at.NetworkID)
			}
		}
	}
	if all {
		for n := range v.Networks.All() {
			network(n)
		}
		for s := range v.Services.All() {
			service(s)
		}
	}
	for _, d := range dirty {
		switch d.Kind {
		case api.KindNetwork:
			if n, ok := v.Networks.Get(d.ID); ok {
				network(n)
			}
		case api.KindService:
			if s, ok := v.Services.Get(d.ID); ok {
				service(s)
			}
		case api.KindTask:
			t, ok := v.Tasks.Get(d.ID)
			if !ok || len(t.Networks) == 0 {
				continue
			}
			if s, ok := v.Services.Get(t.ServiceID); ok && s.Spec.Labels[api.AllowFromLabel] != "" {
				for _, at := range t.Networks {
					add(at.NetworkID)
				}
			}
		}
	}
	if len(fresh) == 0 {
		return known, nil
	}
	now = maps.Clone(known)
	if now == nil {
		now = map[string]bool{}
	}
	for _, id := range fresh {
		now[id] = true
	}
	return now, fresh
}

// identity returns the identity of a task's service if the task is on the ingress network or a restricted network, where
// other nodes need that identity. The identity comes from the service revision, which is kept until the task has exited.
func identity(t *api.Task, v *store.View, restricted map[string]bool) *api.Identity {
	needsIdentity := func(at api.Attachment) bool { return restricted[at.NetworkID] || isIngress(v, at.NetworkID) }
	if !slices.ContainsFunc(t.Networks, needsIdentity) {
		return nil
	}
	r, ok := v.Revisions.Get(t.Revision)
	if !ok {
		return nil
	}
	return new(api.IdentityOf(&r.Spec))
}

// remember copies each service's last known allow-from label, which lists the allowed clients, from the state
// that the node received in an earlier session.
func (a *assembly) remember(from *assembly) {
	if from != nil {
		a.allowFrom = from.allowFrom
	}
}

// restrict fills in the allowed clients for each task in the node's state. If a service was removed while its
// tasks still exist, the service's last known allow-from label applies.
func (a *assembly) restrict(s *api.NodeState) {
	now := map[string]string{}
	for _, t := range s.Tasks {
		id := t.Task.ServiceID
		last, known := a.allowFrom[id]
		switch {
		case t.AllowFrom != nil:
		case known:
			t.AllowFrom = &last
		default:
			t.AllowFrom = new(t.Revision.Spec.Labels[api.AllowFromLabel])
		}
		now[id] = *t.AllowFrom
	}
	a.allowFrom = now
}
