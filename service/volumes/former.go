package volumes

import (
	"slices"
	"time"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// changeHome gives a volume another home, and lists the present one as a former. until is how long that had the
// data, and moved says that the next one has all of it.
func (u *Use) changeHome(nodeID string, until time.Time, moved bool) {
	v := u.Edit()
	// If the next home was one before, that data is the volume's again, or is set aside as other data arrives.
	// The node may have done that already, without the leader knowing: tidy finds out.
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
		if h.Moved && !moved { // it may have what the next home lacks, and the present one may be lost
			v.Former[i].Moved = false
			u.editCopy(h.NodeID) // in case it is just turning its data into one
		}
	}
	u.addFormer(v.Home, until, moved)
	v.Home = nodeID
}

// addFormer lists a node whose data under the volume's name is no longer the volume.
func (u *Use) addFormer(nodeID string, until time.Time, moved bool) {
	v := u.Edit()
	nameTaken := func(h api.FormerHome) bool { return h.NodeID == nodeID && h.Aside == api.AsideName(v.Name, until) }
	for slices.ContainsFunc(v.Former, nameTaken) {
		until = until.Add(time.Second)
	}
	v.Former = append(v.Former, api.FormerHome{NodeID: nodeID, Until: until.UTC(), Moved: moved})
}

// abandonArrival notes what the new home may have done before its operation is given up: used up its copy, and
// set its own data aside. tidy finds out whether it has.
func (u *Use) abandonArrival() {
	op := u.Operation
	if op == nil || op.Phase != api.PhaseArriving {
		return
	}
	// If the data has arrived, it must not look newer than the volume's, unless the old home has lost its data.
	if !op.Data.IsUnset() && u.Lost == "" {
		u.setData(u.Data.Next(op.Since, api.DataIdentity{ID: op.Data.ID, Generation: op.Data.Generation}))
	}
	if op.Undelete == "" { // an undelete does not touch the node's replica
		*u.editCopy(op.To) = api.VolumeCopy{NodeID: op.To, Unwanted: true}
	}
	u.Former = append(u.Former, api.FormerHome{NodeID: op.To, Until: op.Since, Aside: api.AsideName(u.Name, op.Since)})
}

// inUse reports whether tasks may use volumes on a node that is up. Those of a removed service count, too.
func (s *Survey) inUse(g Group, nodeID string) bool {
	if !s.Up(nodeID) {
		return false
	}
	names := g.Names()
	for t := range s.view.Tasks.By(store.ByNode, nodeID) {
		if atWork(t, nodeID) && slices.ContainsFunc(t.Volumes, func(v api.TaskVolume) bool { return slices.Contains(names, v.Name) }) {
			return true
		}
	}
	return slices.ContainsFunc(g.tasks(), func(t *api.Task) bool { return atWork(t, nodeID) }) // some may be older than the home
}

// isFormer reports whether a node still has the data of its time as the home, under the volume's name.
func (u *Use) isFormer(nodeID string) bool {
	return slices.ContainsFunc(u.Former, func(h api.FormerHome) bool { return h.NodeID == nodeID && h.Aside == "" })
}
