package volumes

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// identifyAgain is the delay before a retry after a home node failed to store the identity of its data.
const identifyAgain = time.Minute

// identify makes the home node store the identity of the volume's data. If the home node reports a different
// identity, the record gets a new generation that is based on it.
func (p *planner) identify(u *Use) {
	if u.Home == "" || u.Unverified {
		return
	}
	if u.Data.IsUnset() {
		u.setData(u.Data.Next(p.now))
	}
	if u.Identified || !u.Created || u.Lost != "" || !p.Nodes.Up(u.Home) {
		return
	}
	job := api.VolumeJob{Kind: api.JobIdentify, Volumes: Group{u}.jobVolumes()}
	r, done := p.do(work{key: key(u.ID, "identify", u.Home, u.Data.ID), nodeID: u.Home, job: job, retryTimeout: shortRetryTimeout, again: identifyAgain})
	switch {
	case !done || r.err != nil:
	case r.Data.ID != u.Data.ID:
		u.setData(r.Data.Next(p.now, u.Data))
	default:
		u.Edit().Identified = true
	}
}

// setLost records the reason why the home node does not have the volume's data. An empty reason means that
// the node has the data.
func (u *Use) setLost(why string, now time.Time) {
	if why == u.Lost {
		return
	}
	u.Edit().Lost = why
	if why == "" {
		u.RepairedAt = now.UTC()
	}
}

// setData starts a new generation of the volume's data.
func (u *Use) setData(data api.DataIdentity) {
	v := u.Edit()
	for i, c := range v.Copies {
		if data.Line != v.Data.Line && !c.At.IsZero() {
			v.Copies[i].Superseded = true
		}
	}
	v.Data = data
	v.Identified = false
}

// supersedes reports whether a replica has data that the volume has replaced with other data, as in a restore.
func (u *Use) supersedes(r *api.ReplicaFacts) bool {
	return r.Data.Line != u.Data.Line && u.Data.Replaces(r.Data)
}

// IsSuperseded reports whether a failover to the group's replicas on a node would undo a restore, or another choice of data.
func (g Group) IsSuperseded(nodeID string) bool {
	return slices.ContainsFunc(g, func(u *Use) bool {
		c, _ := u.CopyOn(nodeID)
		return c.Superseded
	})
}

// Confirm accepts the data that the home node has now, even if the volume is empty or much smaller than
// before. It starts a new line of data history, which makes the other nodes move their replicas to the trash.
func (l *Locator) Confirm(u *Use, home api.VolumeFacts, now time.Time) {
	lost := l.LossAtHome(u, home) != ""
	if lost {
		u.suspendPruning()
		u.Edit().Created = home.Exists || home.Lost != ""
		u.RepairedAt = now.UTC() // The leader may not have recorded the loss yet.
	}
	if lost {
		u.setData(u.Data.NextLine(now, home.Data))
		u.setLost("", now)
	}
}

// LossAtHome returns the reason why the home node no longer has the volume's data. It returns "" if the node
// still has the data.
func (l *Locator) LossAtHome(u *Use, home api.VolumeFacts) string {
	switch {
	case home.Lost != "":
		return home.Lost
	case !u.Created:
		return ""
	case !home.Exists:
		return api.VolumeRemoved
	case u.Identified && home.Data.IsUnset() && !home.HasData && l.nodes.Up(u.Home):
		return api.VolumeRecreated
	case u.isRolledBack(home):
		return api.VolumeRolledBack
	}
	return ""
}

// isRolledBack reports whether a node has an older data generation than the home node is known to have had.
func (u *Use) isRolledBack(f api.VolumeFacts) bool { return u.Identified && u.Data.Replaces(f.Data) }

// hasRejoined reports whether a node may be the same machine as a former node, which has rejoined the cluster
// under a new ID. The check is needed because a clone of that machine would have the same data identity, but
// only the data from the time of cloning.
func (nv NodeView) hasRejoined(formerID, nodeID string) bool {
	former, n := nv.get(formerID), nv.get(nodeID)
	if former == nil {
		return true
	}
	if n == nil || former.Status.State != swarm.NodeStateDown {
		return false
	}
	return former.HasLeft() || nv.hasSameHostname(formerID, nodeID)
}

// isCurrent reports whether a node has the generation of a volume's data that the record names.
func (u *Use) isCurrent(f api.VolumeFacts) bool { return !f.Data.IsUnset() && f.Data.ID == u.Data.ID }

// recordHomeMachine copies the hardware ID and the boot ID of the home node to the volume's record.
func (p *planner) recordHomeMachine(u *Use) {
	if op := u.Operation; op != nil && op.Phase == api.PhaseArriving {
		return // The volume may still return to the old home node, which has to be recognized if it rejoins.
	}
	n := p.Nodes.get(u.Home)
	if n == nil || n.Machine.Hardware == u.HomeHardware && n.Machine.Boot == u.HomeBoot || !p.mayRecordMachine(u, n) {
		return
	}
	v := u.Edit()
	v.HomeHardware = n.Machine.Hardware
	v.HomeBoot = n.Machine.Boot
}

// mayRecordMachine reports whether the present machine of the home node counts as the machine with the volume's data.
// A restore of the cluster gives a node ID to another machine, but the data stays on the old machine, which may rejoin.
func (p *planner) mayRecordMachine(u *Use, home *api.Node) bool {
	if u.stored == nil || !u.Created || u.HomeHardware == "" || p.Nodes.isHomeMachine(u, home.ID) {
		return true
	}
	op := u.stored.Operation
	if u.stored.Home != u.Home || op != nil && op.Phase == api.PhaseArriving {
		return true // This plan has seen the data on that node.
	}
	if !p.Nodes.Up(home.ID) || u.Lost != "" {
		return false
	}
	facts, _ := p.ask(home.ID, u.Name, checkAgain, "machine", home.Machine.Hardware, u.versionKey())
	f, answered := facts[home.ID]
	return answered && p.Locator.LossAtHome(u, f) == ""
}

// isHomeMachine reports whether a node is known to run on the machine of the volume's home node. The boot ID
// counts too, because the hardware ID changes when a network interface is added or removed.
func (nv NodeView) isHomeMachine(u *Use, nodeID string) bool {
	n := nv.get(nodeID)
	if n == nil {
		return false
	}
	hasSameBoot := u.HomeBoot != "" && n.Machine.Boot == u.HomeBoot
	hasSameHardware := u.HomeHardware != "" && n.Machine.Hardware == u.HomeHardware
	return hasSameBoot || hasSameHardware
}

// isOtherMachine reports whether a node has another hardware ID and another boot ID than the volume's home node.
func (nv NodeView) isOtherMachine(u *Use, nodeID string) bool {
	n := nv.get(nodeID)
	isKnown := n != nil && u.HomeHardware != "" && n.Machine.Hardware != ""
	return isKnown && nodeID != u.Home && !nv.isHomeMachine(u, nodeID)
}

// mayBeClone reports whether the home node's generation was found on another machine. That machine is a clone with
// old data, has the home node's disk, or is the home node with changed network interfaces. Only a user knows which.
func (nv NodeView) mayBeClone(u *Use, f api.FoundData) bool {
	return !f.Replica && f.Data.ID == u.Data.ID && nv.isOtherMachine(u, f.NodeID)
}

// outdateClones starts a new generation if another node has the generation of the home node while the home node
// still answers. That node is a clone. Once the home node had left or was removed, the clone's old data could
// not be told from that of a home node that has rejoined.
func (p *planner) outdateClones(u *Use) {
	hasCurrentData := func(nodeID, otherID string) bool {
		facts, _ := p.ask(nodeID, u.Name, checkAgain, "clone", otherID, u.versionKey())
		return facts[nodeID].Data.ID == u.Data.ID
	}
	for nodeID, f := range p.inventories.facts[u.Name] {
		isSuspect := nodeID != u.Home && u.Identified && !f.Data.IsUnset() && f.Data.ID == u.Data.ID
		if isSuspect && u.State == api.VolumeReady && p.Nodes.Up(u.Home) && hasCurrentData(nodeID, u.Home) && hasCurrentData(u.Home, nodeID) {
			u.setData(u.Data.Next(p.now))
			return
		}
	}
}

func (nv NodeView) hasSameHostname(a, b string) bool {
	return nv.get(a) != nil && nv.get(b) != nil && nv.get(a).Description.Hostname == nv.get(b).Description.Hostname
}
