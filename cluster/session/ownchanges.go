package session

import (
	"maps"
	"reflect"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// ownChange is what may differ of a node's own part of the state, see ownState: all of
// it, or only some of its tasks. Those that are false differ only in what the node reported:
// it need not hear of them, but the session must not keep the old objects.
type ownChange struct {
	all   bool
	tasks map[string]bool
}

// news reports whether the node may have to hear of it.
func (c *ownChange) news() bool {
	if c.all {
		return true
	}
	for _, news := range c.tasks {
		if news {
			return true
		}
	}
	return false
}

func (c *ownChange) add(o ownChange) {
	c.all = c.all || o.all
	if len(o.tasks) > 0 && c.tasks == nil {
		c.tasks = map[string]bool{}
	}
	for id, news := range o.tasks {
		c.tasks[id] = c.tasks[id] || news
	}
}

// nodeChanges are the changes of several nodes.
type nodeChanges struct {
	all  bool // everything may differ on every node
	node map[string]*ownChange
}

func (c *nodeChanges) of(nodeID string) *ownChange {
	if c.node[nodeID] == nil {
		c.node[nodeID] = &ownChange{tasks: map[string]bool{}}
	}
	return c.node[nodeID]
}

// ownChanges returns what changes in the store may change for nodes.
func ownChanges(v *store.View, dirty []store.Dirty, all bool) nodeChanges {
	s := nodeChanges{all: all, node: map[string]*ownChange{}}
	for _, d := range dirty {
		switch d.Kind {
		case api.KindNode:
			s.of(d.ID).all = true
		case api.KindTask:
			old, had := d.Old.(*api.Task)
			t, has := v.Tasks.Get(d.ID)
			if had && has && onlyReported(old, t) {
				s.of(t.NodeID).tasks[d.ID] = false
				continue
			}
			if had {
				s.of(old.NodeID).tasks[d.ID] = true
			}
			if has {
				s.of(t.NodeID).tasks[d.ID] = true
			}
		case api.KindContainerAttachment:
			if old, ok := d.Old.(*api.ContainerAttachment); ok {
				s.of(old.NodeID).all = true
			}
			if a, ok := v.ContainerAttachments.Get(d.ID); ok {
				s.of(a.NodeID).all = true
			}
		case api.KindService:
			// Of a service, nodes only get the credentials, whom it accepts, its scope, the limit for pulls, and whether its tasks stay.
			old, had := d.Old.(*api.Service)
			now, has := v.Services.Get(d.ID)
			if had && has && maps.Equal(old.AuthsByRegistry(), now.AuthsByRegistry()) && old.Spec.Labels[api.AllowFromLabel] == now.Spec.Labels[api.AllowFromLabel] && old.Scope().Equal(now.Scope()) &&
				old.Spec.Labels[api.StayLabel] == now.Spec.Labels[api.StayLabel] && sameImageGuards(old, now) {
				continue
			}
			for t := range v.Tasks.By(store.ByService, d.ID) {
				s.of(t.NodeID).all = true
			}
		case api.KindNetwork:
			old, _ := d.Old.(*api.Network)
			now, _ := v.Networks.Get(d.ID)
			s.all = s.all || everywhere(old) || everywhere(now)
			for t := range v.Tasks.By(store.ByNetwork, d.ID) {
				s.of(t.NodeID).all = true
			}
		case api.KindRevision:
			if old, ok := d.Old.(*api.Revision); ok { // tasks of a new one are new, too
				for t := range v.Tasks.By(store.ByService, old.ServiceID) {
					if t.Revision == d.ID {
						s.of(t.NodeID).all = true
					}
				}
			}
		case api.KindSecret, api.KindConfig:
			// As above. No node gets the managers' own configs, which change with each deployment of a stack.
			old, existed := d.Old.(*api.File)
			s.all = s.all || existed && !old.IsRelease()
		default: // the cluster, registries
			s.all = true
		}
	}
	return s
}

// sameImageGuards reports whether two versions of a service have the same answer to HasGuardedImages for every task.
func sameImageGuards(a, b *api.Service) bool {
	current, previous := a.Requester.HasGuardedImages(), a.PreviousRequester.HasGuardedImages()
	if current != b.Requester.HasGuardedImages() || previous != b.PreviousRequester.HasGuardedImages() {
		return false
	}
	return current == previous || a.Revision == b.Revision && a.PreviousRevision == b.PreviousRevision
}

// onlyReported reports whether a task differs only in what its node has reported, and
// still runs or still does not.
func onlyReported(a, b *api.Task) bool {
	return a.NodeID == b.NodeID && a.DesiredState == b.DesiredState && a.Revision == b.Revision && a.ServiceID == b.ServiceID &&
		api.Terminal(a.Status.State) == api.Terminal(b.Status.State) && serves(a) == serves(b) && reflect.DeepEqual(a.Networks, b.Networks)
}

// everywhere reports whether nodes may have a network without a task on it that the
// store's index knows.
func everywhere(n *api.Network) bool {
	return n != nil && (n.Spec.Ingress || n.Spec.Attachable || n.NodeLocal())
}
