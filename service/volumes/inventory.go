package volumes

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"shoal/internal/api"
)

// The leader compares its records with the inventories of the nodes. An inventory may be older than the record,
// so a difference only makes the leader ask that node about that volume. The answer belongs to one version of
// the record, and only the answer changes anything.

const (
	// inventoryAgain is how often nodes with a home or a replica report what they have. Other nodes report
	// when they connect, and every lookAgain.
	inventoryAgain = time.Minute
	// checkAgain is how often a node is asked about a volume while the record and its inventory differ.
	checkAgain = 10 * time.Second
	// replicaGone is the problem of a replica that its node no longer has.
	replicaGone = "the volume replica was removed or damaged on its node"
)

// inventories are the last ones of the nodes.
type inventories struct {
	answered map[string]bool                       // by node
	facts    map[string]map[string]api.VolumeFacts // by volume, then by node
	aside    map[string][]api.FormerHome           // by volume
}

// takeInventories asks the nodes what they have, and returns the answers so far.
func (p *planner) takeInventories() inventories {
	all := inventories{answered: map[string]bool{}, facts: map[string]map[string]api.VolumeFacts{}, aside: map[string][]api.FormerHome{}}
	if len(p.Volumes) == 0 {
		return all
	}
	for n := range p.view.Nodes.All() {
		if !p.identifies(n.ID) {
			continue
		}
		again := lookAgain
		if p.loads()[n.ID] > 0 {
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

// check corrects the record of a volume if nodes have other data than it says.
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
	for _, found := range p.inventories.aside[u.Name] {
		// A former home that is just setting its data aside counts as listed.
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

// versionKey is part of the key of a question whose answer only holds for the stored version of a volume.
func (u *Use) versionKey() string { return key(u.ID, strconv.FormatUint(u.Version, 10)) }

// nodesToCheck returns the nodes that seem to contradict the record of a volume.
func (p *planner) nodesToCheck(u *Use) []string {
	reported := p.inventories.facts[u.Name]
	nodes := append(slices.Collect(maps.Keys(reported)), u.Home)
	for _, c := range u.Copies {
		nodes = append(nodes, c.NodeID)
	}
	nodes = slices.DeleteFunc(nodes, func(nodeID string) bool {
		if !p.inventories.answered[nodeID] {
			return true
		}
		trial := *u
		trial.stored = u.Volume // so that Edit makes a copy
		p.reconcile(&trial, nodeID, reported[nodeID])
		return !trial.Changed()
	})
	rejected := func(t *api.Task) bool {
		return strings.Contains(t.Status.Err, api.VolumeGoneMarker) && p.now.Sub(t.UpdatedAt) < inventoryAgain
	}
	if p.Up(u.Home) && len(u.Users) > 0 && (u.Lost != "" || slices.ContainsFunc(u.Tasks, rejected)) {
		nodes = append(nodes, u.Home)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// reconcile changes the record of a volume to agree with what one node has.
func (p *planner) reconcile(u *Use, nodeID string, f api.VolumeFacts) {
	if p.contradicts(u, nodeID, f) {
		u.unverify(p.now)
		return
	}
	// A failover that fails gives up its replica, which may be all that is left.
	if c, _ := u.CopyOn(nodeID); c.Unwanted && u.Lost != "" && f.Replica != nil && f.Replica.Complete && !f.Replica.At.IsZero() {
		*u.editCopy(nodeID) = api.VolumeCopy{NodeID: nodeID, At: f.Replica.At}
	}
	switch {
	case nodeID == u.Home:
		p.reconcileHome(u, f)
	case u.isFormer(nodeID):
		return
	case f.Exists && !u.Identified && u.Data.Replaces(f.Data) && p.hasSameHostname(u.Home, nodeID) && p.hasRejoined(u.Home, nodeID):
		u.Edit().Home = nodeID // the machine left before it had stored the record's identity
		u.unverify(p.now)
		return
	case f.HasData && u.Identified && u.Data.Replaces(f.Data):
		u.addFormer(nodeID, p.now, false)
	}
	if p.identifies(nodeID) {
		u.reconcileReplica(nodeID, f.Replica)
	}
	if c, listed := u.CopyOn(nodeID); listed && nodeID != u.Home && c.OnDisk != f.Mounted {
		u.editCopy(nodeID).OnDisk = f.Mounted
	}
}

// reconcileReplica changes the record of a volume to agree with the replica that a node has; nil for none.
func (u *Use) reconcileReplica(nodeID string, r *api.ReplicaFacts) {
	c, listed := u.CopyOn(nodeID)
	complete := r != nil && r.Complete
	switch {
	case listed && !complete && !c.At.IsZero() && !c.Unwanted:
		lost := u.editCopy(nodeID)
		lost.At = time.Time{}
		lost.Problem = replicaGone
		lost.Shrunk = false
		lost.Frozen = false
	case listed || r == nil:
	case u.Data.Related(r.Data) && complete:
		u.editCopy(nodeID).At = r.At // it is used again, or removed like any spare replica
	case u.Data.Related(r.Data) || r.Data.IsUnset() && !complete:
		u.editCopy(nodeID).Unwanted = true
	}
}

// contradicts reports whether a node has data that the record cannot explain: newer data, data that has
// diverged, or the data of a home that has joined again.
func (p *planner) contradicts(u *Use, nodeID string, f api.VolumeFacts) bool {
	if nodeID == u.Home || !u.Identified && p.identifies(u.Home) && u.Lost == "" {
		return false // identify is about to learn what the home has
	}
	if r := f.Replica; u.Data.Misses(f.Data) || r != nil && r.Complete && u.Data.Misses(r.Data) {
		return true
	}
	return (f.Exists || f.Lost != "") && !f.Data.IsUnset() && f.Data.ID == u.Data.ID && p.hasRejoined(u.Home, nodeID)
}

func (p *planner) reconcileHome(u *Use, f api.VolumeFacts) {
	loss := p.LossAtHome(u, f)
	hasVolume := f.Exists || f.Lost != ""
	if hasVolume && !u.Identified && u.Lost == "" && f.Data.Line != u.Data.Line {
		return // a user has accepted whatever the home has, and the home does not know that yet
	}
	u.setLost(loss, p.now)
	if f.Exists && f.Prunable != u.Prunable {
		u.Edit().Prunable = f.Prunable
	}
	switch {
	case !u.Identified || loss != "" || f.Data.ID == u.Data.ID || !p.identifies(u.Home):
	case f.Data.IsUnset(): // a user has put the data into a new volume
		u.Edit().Identified = false
	default: // the node's disk was exchanged
		u.unverify(p.now)
	}
}
