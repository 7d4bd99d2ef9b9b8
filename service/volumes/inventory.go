package volumes

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The leader compares its volume records with the inventories that the nodes report. An inventory may be
// older than the record, so a difference only makes the leader query that node about that volume. The answer
// is valid for one version of the record, and only the answer can change the record.

const (
	// inventoryAgain is how often nodes that have a volume or a volume replica report their inventory. Other
	// nodes report when they connect, and at the interval lookAgain.
	inventoryAgain = time.Minute
	// checkAgain is how often a node is queried about a volume while the volume's record and the node's
	// inventory differ.
	checkAgain = 10 * time.Second
	// replicaGone is the problem that is reported for a volume replica that its node no longer has.
	replicaGone = "the volume replica was removed or damaged on its node"
)

// inventories holds the latest volume inventory of each node.
type inventories struct {
	answered map[string]bool                       // by node ID
	facts    map[string]map[string]api.VolumeFacts // by volume name, then by node ID
	aside    map[string][]api.FormerHome           // data that was set aside, by volume name
}

// takeInventories requests the volume inventory of each node, and returns the answers received so far.
func (p *planner) takeInventories() inventories {
	all := inventories{answered: map[string]bool{}, facts: map[string]map[string]api.VolumeFacts{}, aside: map[string][]api.FormerHome{}}
	if len(p.Volumes) == 0 {
		return all
	}
	for n := range p.view.Nodes.All() {
		if !p.Nodes.Up(n.ID) {
			continue
		}
		again := lookAgain
		if p.Placer.loads()[n.ID] > 0 {
			again = inventoryAgain
		}
		r, _ := p.do(work{key: key("inventory", n.ID, again.String()), nodeID: n.ID, inventory: true, again: again})
		if r.inventory != nil {
			all.add(n.ID, r.inventory)
		}
	}
	return all
}

func (all inventories) add(nodeID string, inventory *api.NodeVolumes) {
	all.answered[nodeID] = true
	for name, f := range inventory.Volumes {
		if all.facts[name] == nil {
			all.facts[name] = map[string]api.VolumeFacts{}
		}
		all.facts[name][nodeID] = f
	}
	for _, aside := range inventory.Aside {
		if name, until, ok := api.ParseAsideName(aside); ok {
			all.aside[name] = append(all.aside[name], api.FormerHome{NodeID: nodeID, Until: until, Aside: aside})
		}
	}
}

// check corrects the record of a volume if the data on the nodes differs from the record.
func (p *planner) check(u *Use) {
	if u.stored == nil {
		return
	}
	for _, nodeID := range p.nodesToCheck(u) {
		facts, _ := p.ask(nodeID, u.Name, checkAgain, "check", u.versionKey())
		if f, answered := facts[nodeID]; answered && u.State == api.VolumeReady {
			p.reconcile(u, nodeID, f)
		}
	}
	p.outdateClones(u)
	for _, found := range p.inventories.aside[u.Name] {
		// A former home node that is still setting its data aside counts as already listed.
		isListed := func(h api.FormerHome) bool {
			return h.NodeID == found.NodeID && (h.Aside == "" || h.Aside == found.Aside)
		}
		if slices.ContainsFunc(u.Former, isListed) {
			continue
		}
		if facts, _ := p.ask(found.NodeID, found.Aside, checkAgain, "check", u.versionKey()); facts[found.NodeID].Exists {
			v := u.Edit()
			v.Former = append(v.Former, found)
		}
	}
}

// versionKey returns a part of the key for a query whose answer is only valid for the stored version of a volume.
func (u *Use) versionKey() string { return key(u.ID, strconv.FormatUint(u.Version, 10)) }

// nodesToCheck returns the nodes whose data seems to contradict the record of a volume.
func (p *planner) nodesToCheck(u *Use) []string {
	reported := p.inventories.facts[u.Name]
	nodes := append(slices.Collect(maps.Keys(reported)), u.Home)
	for _, c := range u.Copies {
		nodes = append(nodes, c.NodeID)
	}
	nodes = slices.DeleteFunc(nodes, func(nodeID string) bool {
		if !p.inventories.answered[nodeID] || reported[nodeID].Hung {
			return true
		}
		trial := *u
		// Treat the current volume as the stored version, so that Edit makes a copy and this trial does not
		// modify the original.
		trial.stored = u.Volume
		p.reconcile(&trial, nodeID, reported[nodeID])
		return !trial.Changed()
	})
	rejected := func(t *api.Task) bool {
		return t.StatusReason().Involves(api.ReasonVolumeMissing) && p.now.Sub(t.UpdatedAt) < inventoryAgain
	}
	if p.Nodes.Up(u.Home) && len(u.Users) > 0 && (u.Lost != "" || slices.ContainsFunc(u.Tasks, rejected)) {
		nodes = append(nodes, u.Home)
	}
	for _, c := range u.Copies {
		// The home node may have sent the restored data just before it was lost, and a failover waits for the answer.
		if c.Superseded && !p.Nodes.Up(u.Home) && p.Nodes.Up(c.NodeID) {
			nodes = append(nodes, c.NodeID)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// reconcile updates the record of a volume to match the data that one node reports.
func (p *planner) reconcile(u *Use, nodeID string, f api.VolumeFacts) {
	if p.contradicts(u, nodeID, f) {
		u.unverify(p.now)
		return
	}
	// A failed failover marks its replica for removal. Keep that replica, because it may be the only data left.
	if c, _ := u.CopyOn(nodeID); c.Unwanted && u.Lost != "" && f.Replica != nil && f.Replica.Complete && !f.Replica.At.IsZero() {
		*u.editCopy(nodeID) = api.VolumeCopy{NodeID: nodeID, At: f.Replica.At, Superseded: u.supersedes(f.Replica)}
	}
	isRejoinedHome := p.Nodes.hasSameHostname(u.Home, nodeID) && p.Nodes.hasRejoined(u.Home, nodeID) && !p.Nodes.isOtherMachine(u, nodeID)
	switch {
	case nodeID == u.Home:
		p.reconcileHome(u, f)
	case u.isFormer(nodeID):
		return
	case f.Exists && !u.Identified && u.Data.Replaces(f.Data) && isRejoinedHome:
		u.Edit().Home = nodeID // the machine left the cluster before it had stored the record's data identity
		u.unverify(p.now)
		return
	case f.HasData && u.Identified && u.Data.Replaces(f.Data):
		u.addFormer(nodeID, p.now, false)
	}
	if p.Nodes.Up(nodeID) {
		u.reconcileReplica(nodeID, f.Replica)
	}
	if c, listed := u.CopyOn(nodeID); listed && nodeID != u.Home && c.OnDisk != f.Mounted {
		u.editCopy(nodeID).OnDisk = f.Mounted
	}
}

// reconcileReplica updates the record of a volume to match the replica that a node reports. r is nil if the
// node has no replica.
func (u *Use) reconcileReplica(nodeID string, r *api.ReplicaFacts) {
	c, listed := u.CopyOn(nodeID)
	complete := r != nil && r.Complete
	switch {
	case listed && !complete && !c.At.IsZero() && !c.Unwanted:
		lost := u.editCopy(nodeID)
		lost.At = time.Time{}
		lost.Problem = replicaGone
		lost.Frozen = false
		lost.Superseded = false
	case listed && complete && c.Superseded && r.Data.ID == u.Data.ID: // The home node could not report the transfer.
		u.editCopy(nodeID).Superseded = false
	case listed && complete && !c.Superseded && !c.At.IsZero() && u.supersedes(r):
		u.editCopy(nodeID).Superseded = true
	case listed || r == nil:
	case u.Data.Related(r.Data) && complete:
		u.editCopy(nodeID).At = r.At // the replica is then either used again or removed like any spare replica
		u.editCopy(nodeID).Superseded = u.supersedes(r)
	case u.Data.Related(r.Data) || r.Data.IsUnset() && !complete:
		u.editCopy(nodeID).Unwanted = true
	}
}

// contradicts reports whether a node has data that the volume's record cannot explain: newer data, data that
// has diverged, or the data of a home node that has rejoined under a new ID.
func (p *planner) contradicts(u *Use, nodeID string, f api.VolumeFacts) bool {
	if nodeID == u.Home || !u.Identified && p.Nodes.Up(u.Home) && u.Lost == "" {
		// Report no contradiction. The planner's identify step is about to find out which version of the
		// volume's data the home node has.
		return false
	}
	if r := f.Replica; u.Data.Misses(f.Data) || r != nil && r.Complete && u.Data.Misses(r.Data) {
		return true
	}
	// After a restore of the cluster, the home node's ID can belong to another machine, which never had the data.
	hasLostItsID := u.Lost != "" && p.Nodes.isHomeMachine(u, nodeID) && !p.Nodes.isHomeMachine(u, u.Home)
	return (f.Exists || f.Lost != "") && u.isCurrent(f) && (p.Nodes.hasRejoined(u.Home, nodeID) || hasLostItsID)
}

func (p *planner) reconcileHome(u *Use, f api.VolumeFacts) {
	loss := p.Locator.LossAtHome(u, f)
	hasVolume := f.Exists || f.Lost != ""
	if hasVolume && !u.Identified && u.Lost == "" && f.Data.Line != u.Data.Line {
		return // a user has accepted the data on the home node, and the node has not been told yet
	}
	u.setLost(loss, p.now)
	if f.Exists && f.Prunable != u.Prunable {
		u.Edit().Prunable = f.Prunable
	}
	switch {
	case !u.Identified || loss != "" || f.Data.ID == u.Data.ID || !p.Nodes.Up(u.Home):
	case f.Data.IsUnset(): // a user has put the data into a new volume
		u.Edit().Identified = false
	default: // the node's disk was replaced
		u.unverify(p.now)
	}
}
