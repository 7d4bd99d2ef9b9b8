package volumes

import (
	"maps"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// changeHome gives a volume a new home node, and records the current one as a former home node. until is the
// time until which the old node had the current data. moved says that the new node has all of that data.
func (u *Use) changeHome(nodeID string, until time.Time, moved bool) {
	v := u.Edit()
	v.Files.HomeChosen = v.Type == api.DataProjectFiles
	// If the volume's new home node was its home node once before, the old data on that node either becomes
	// the volume again, or is set aside under another name when other data arrives. The node may already have
	// set the data aside without the leader knowing. The later cleanup step (tidy) checks for that.
	v.Former = slices.DeleteFunc(v.Former, func(h api.FormerHome) bool { return h.NodeID == nodeID && h.Moved })
	for i, h := range v.Former {
		if h.NodeID == nodeID && h.Aside == "" {
			v.Former[i].Aside = api.AsideName(v.Name, h.Until)
		}
	}
	if v.Home == "" || v.Home == nodeID {
		v.Home = nodeID
		return
	}
	for i, h := range v.Former {
		if h.Moved && !moved { // this former home node may have data that the new one lacks, and the current home node may be lost
			v.Former[i].Moved = false
			u.editCopy(h.NodeID) // the node may be turning its data into a replica right now
		}
	}
	u.addFormer(v.Home, until, moved)
	v.Home = nodeID
}

// addFormer records a node as a former home node: the data that it has under the volume's name is no longer
// the volume's current data.
func (u *Use) addFormer(nodeID string, until time.Time, moved bool) {
	if u.IsHostPath() {
		return // The files stay where they are.
	}
	v := u.Edit()
	for u.hasAside(nodeID, until) {
		until = until.Add(time.Second)
	}
	v.AddFormer(api.FormerHome{NodeID: nodeID, Until: until.UTC(), Moved: moved})
}

// chooseAsideTime must be called after all volumes of a group have begun to arrive. The new home node sets its old data aside
// under a name that has the second in Operation.Since. If an earlier operation has used that name, the node could never finish
// the arrival, so chooseAsideTime advances the time until the name is free for every volume.
func (g Group) chooseAsideTime() {
	since := g[0].Operation.Since
	nameTaken := func(u *Use) bool { return u.hasAside(u.Operation.To, since) }
	for slices.ContainsFunc(g, nameTaken) {
		since = since.Add(time.Second)
	}
	for _, u := range g {
		u.Operation.Since = since // arrive has cloned the operation, so it is safe to modify.
	}
}

// noteReplacements records what has replaced the data that a former home node has yet to set aside.
func (g Group) noteReplacements(nodeID string, fingerprints map[string]string) {
	for _, u := range g {
		for i, h := range u.Former {
			if h.NodeID == nodeID && h.Aside == "" && !h.Moved {
				u.Edit().Former[i].ReplacedBy = fingerprints[u.Name]
			}
		}
	}
}

// hasAside reports whether a node may have data of the volume that was set aside under the name for a time.
func (u *Use) hasAside(nodeID string, until time.Time) bool {
	return slices.ContainsFunc(u.Former, func(h api.FormerHome) bool { return h.NodeID == nodeID && h.Aside == api.AsideName(u.Name, until) })
}

// abandonArrival handles an aborted move, failover or restore of a volume. It records what the target node
// may already have done: the node may have turned its volume replica into the volume and set its own old data
// aside. The later cleanup step (tidy) checks whether it did.
func (u *Use) abandonArrival() {
	op := u.Operation
	if op == nil || op.Phase != api.PhaseArriving {
		return
	}
	// If the data has already arrived on the new node, it must not look newer than the volume's data, unless
	// the old home node has lost its data.
	if !op.Data.IsUnset() && u.Lost == "" {
		u.setData(u.Data.Next(op.Since, api.DataIdentity{ID: op.Data.ID, Generation: op.Data.Generation}))
	}
	if op.Undelete == "" { // Restoring a volume from the trash (undelete) does not touch the node's volume replica.
		*u.editCopy(op.To) = api.VolumeCopy{NodeID: op.To, Unwanted: true}
	}
	u.Former = append(u.Former, api.FormerHome{NodeID: op.To, Until: op.Since, Aside: api.AsideName(u.Name, op.Since)})
}

// oldHome returns the node that an operation started from. If that machine has rejoined the cluster, oldHome returns its
// new node ID, unless several nodes could be that machine.
func (p *planner) oldHome(g Group, op *api.VolumeOperation) string {
	if op.From == "" || op.From == op.To || p.Nodes.Up(op.From) {
		return op.From
	}
	rejoined := map[string]bool{}
	for _, u := range g {
		for nodeID, f := range p.inventories.facts[u.Name] {
			if nodeID != op.To && u.isCurrent(f) && p.Nodes.hasRejoined(op.From, nodeID) && !p.Nodes.isOtherMachine(u, nodeID) {
				rejoined[nodeID] = true
			}
		}
	}
	if len(rejoined) != 1 {
		return op.From
	}
	return slices.Collect(maps.Keys(rejoined))[0]
}

// renameOldHome records the present node ID of the machine that a volume's operation started from.
func (u *Use) renameOldHome(nodeID string) {
	v, op := u.Edit(), api.Clone(u.Operation)
	for i, h := range v.Former {
		if h.NodeID == op.From && h.Aside == "" {
			v.Former[i].NodeID = nodeID
		}
	}
	op.From = nodeID
	v.Operation = op
}

// inUse reports whether a node is up and has tasks that may be using the group's volumes. Tasks of removed
// services count too.
func (nv NodeView) inUse(g Group, nodeID string) bool {
	if !nv.Up(nodeID) {
		return false
	}
	names := g.Names()
	for t := range nv.view.Tasks.By(store.ByNode, nodeID) {
		if atWork(t, nodeID) && slices.ContainsFunc(t.Volumes, func(v api.TaskVolume) bool { return slices.Contains(names, v.Name) }) {
			return true
		}
	}
	// some tasks may have been created before the volume got a home node
	return slices.ContainsFunc(g.tasks(), func(t *api.Task) bool { return atWork(t, nodeID) })
}

// isFormer reports whether a node is a former home node that still has its old data under the volume's name.
func (u *Use) isFormer(nodeID string) bool {
	return slices.ContainsFunc(u.Former, func(h api.FormerHome) bool { return h.NodeID == nodeID && h.Aside == "" })
}
