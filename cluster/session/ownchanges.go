package session

import (
	"maps"
	"reflect"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// ownChange describes what may have changed in the node-specific state (see ownState): either all of the
// state, or only some tasks. A task that maps to false differs only in the status that the node itself
// reported. The node does not need that update, but the session must release the old task object.
type ownChange struct {
	all   bool
	tasks map[string]bool
}

// mustBeSent reports whether the change may need to be sent to the node.
func (c *ownChange) mustBeSent() bool {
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

// nodeChanges holds the changes to the node-specific state of several nodes.
type nodeChanges struct {
	all  bool // all is true if any part of any node's state may have changed.
	node map[string]*ownChange
}

func (c *nodeChanges) of(nodeID string) *ownChange {
	if c.node[nodeID] == nil {
		c.node[nodeID] = &ownChange{tasks: map[string]bool{}}
	}
	return c.node[nodeID]
}

// ownChanges determines which parts of the node-specific state may be affected by changes in the store.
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
			// Nodes receive only these parts of a service: its registry credentials, its allowed clients, its
			// scope, the restriction on image pulls, and its stay label.
			old, had := d.Old.(*api.Service)
			now, has := v.Services.Get(d.ID)
			if had && has && maps.Equal(old.RegistryAuths, now.RegistryAuths) && old.Spec.Labels[api.AllowFromLabel] == now.Spec.Labels[api.AllowFromLabel] && old.Scope().Equal(now.Scope()) &&
				old.Spec.Labels[api.StayLabel] == now.Spec.Labels[api.StayLabel] &&
				sameImageGuards(old, now) {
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
		case api.KindVolume:
			old, _ := d.Old.(*api.Volume)
			now, _ := v.Volumes.Get(d.ID)
			for _, serviceID := range servicesWithMovedData(old, now) {
				for t := range v.Tasks.By(store.ByService, serviceID) {
					s.of(t.NodeID).all = true
				}
			}
		case api.KindRevision:
			// Only existing revisions matter here, because the tasks of a new revision are new as well.
			if old, ok := d.Old.(*api.Revision); ok {
				for t := range v.Tasks.By(store.ByService, old.ServiceID) {
					if t.Revision == d.ID {
						s.of(t.NodeID).all = true
					}
				}
			}
		case api.KindSecret, api.KindConfig:
			// As with revisions, only existing secrets and configs matter here.
			s.all = s.all || d.Old != nil
		case api.KindToken, api.KindRole:
			s.all = s.all || hasConsole(v)
		case api.KindStackPreview, api.KindGitStack: // They concern only the endpoints.
		default: // Changes to the cluster object or to registries can affect every node.
			s.all = true
		}
	}
	return s
}

// sameImageGuards reports whether two versions of a service agree, for every task, on whether image pulls are
// blocked from reaching node-local IP addresses (HasGuardedImages).
func sameImageGuards(a, b *api.Service) bool {
	current, previous := a.Requester.HasGuardedImages(), a.PreviousRequester.HasGuardedImages()
	if current != b.Requester.HasGuardedImages() || previous != b.PreviousRequester.HasGuardedImages() {
		return false
	}
	return current == previous || a.Revision == b.Revision && a.PreviousRevision == b.PreviousRevision
}

// onlyReported reports whether two versions of a task differ only in the status reported by its node, without
// a change in whether the task is running or serving.
func onlyReported(a, b *api.Task) bool {
	return a.NodeID == b.NodeID && a.DesiredState == b.DesiredState && a.Resumable == b.Resumable && a.Leased == b.Leased &&
		a.Revision == b.Revision && a.ServiceID == b.ServiceID && sameData(a, b) &&
		api.Terminal(a.Status.State) == api.Terminal(b.Status.State) && serves(a) == serves(b) && reflect.DeepEqual(a.Networks, b.Networks)
}

// everywhere reports whether a network may be present on a node that has no task listed on that network in
// the store. This is true for the ingress network, attachable networks and node-local networks.
func everywhere(n *api.Network) bool {
	return n != nil && (n.Spec.Ingress || n.Spec.Attachable || n.NodeLocal())
}
