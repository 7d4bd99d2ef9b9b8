package volumes

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

// A node gets the data of a group only if its disk has room. The leader measures the data and the disks when it has to
// choose a node. The receiver has the last word, because data grows, and a large volume cannot be measured in time.

// measureAgain is how often the disks are measured while a group waits for a node with room.
const measureAgain = 30 * time.Second

// Room has the nodes' answers to a query that measures the volumes of a group.
type Room struct {
	nodes   NodeView
	group   Group
	answers api.VolumeAnswers
}

// RoomFor returns the room for a group according to answers with measurements, which should include the home node's.
func (pl *Placer) RoomFor(g Group, answers api.VolumeAnswers) Room {
	return Room{nodes: pl.nodes, group: g, answers: answers}
}

// With returns a Placer whose NextHome and EvacuationTarget skip the nodes without room.
func (pl *Placer) With(room Room) *Placer {
	informed := *pl
	informed.room = room
	return &informed
}

// need is the disk space that a group takes on a node, in addition to what the node has stored already.
type need struct {
	measured uint64
	// estimated is for volumes that could not be measured. Their recorded size may be old, and includes holes.
	estimated uint64
	// isNew is false if the node has about as much data as the group.
	isNew bool
}

func (r Room) needOn(nodeID string) (n need) {
	for _, u := range r.group {
		c, _ := u.CopyOn(nodeID)
		isComplete := !c.At.IsZero() && !c.Unwanted
		if isComplete && !c.NoRoom || u.isFormer(nodeID) {
			continue
		}
		n.isNew = true
		switch measured := r.answers[u.Home].Volumes[u.Name].Bytes; {
		case measured != nil && isComplete:
			n.measured += *measured - min(*measured, u.Bytes)
		case measured != nil:
			n.measured += *measured
		case !isComplete:
			n.estimated += u.Bytes
		}
	}
	return n
}

// Refusal returns the reason why a node has no room for the group, or "". A node that has not answered is not refused.
func (r Room) Refusal(nodeID string) string {
	disk, answered := r.answers[nodeID]
	n := r.needOn(nodeID)
	if !answered || !n.isNew || n.measured+disk.Reserve <= disk.Free {
		return ""
	}
	return fmt.Sprintf("no space: node %s has %s free, and the data takes %s; %s must stay free",
		r.nodes.Name(nodeID), units.HumanSize(float64(disk.Free)), size(n.measured), size(disk.Reserve))
}

// isTight reports whether a node may have to empty its trash for the group, or may have no room at all.
func (r Room) isTight(nodeID string) bool {
	disk, answered := r.answers[nodeID]
	n := r.needOn(nodeID)
	return n.isNew && (!answered || n.measured+n.estimated+disk.Reserve+disk.TrashBytes > disk.Free)
}

// measureRoom asks all nodes for the size of a group and for their free space. ok is false until they have answered.
func (p *planner) measureRoom(g Group) (_ Room, ok bool) {
	parts := append(g.Names(), "room", g[0].Home)
	for _, c := range g[0].Copies {
		if c.NoRoom && c.At.IsZero() { // A measurement from before a failed transfer is out of date.
			parts = append(parts, c.NodeID, strconv.Itoa(c.Failures))
		}
	}
	r, done := p.do(work{key: key(parts...), measure: g.Names(), again: measureAgain})
	return p.Placer.RoomFor(g, r.answers), done
}

// hasNoRoomOn reports whether a node was found to have too little disk space for the group's replicas.
func (g Group) hasNoRoomOn(nodeID string) bool {
	return slices.ContainsFunc(g, func(u *Use) bool {
		c, _ := u.CopyOn(nodeID)
		return c.NoRoom && !c.Unwanted
	})
}

// waitsForRoomOn reports whether a node has no room for the group, and no replica that is worth updating.
func (g Group) waitsForRoomOn(nodeID string) bool {
	return g.hasNoRoomOn(nodeID) && !slices.ContainsFunc(g, func(u *Use) bool {
		c, _ := u.CopyOn(nodeID)
		return !c.At.IsZero()
	})
}

// hasOutgrown reports whether a node has a complete replica of the group, and no room to update it. The transfers go on,
// and the first that succeeds shows that there is room again.
func (g Group) hasOutgrown(nodeID string) bool {
	return g.hasNoRoomOn(nodeID) && !g.waitsForRoomOn(nodeID)
}

// LacksRoom reports whether a group has fewer volume replicas than it should, because no node has room for another one.
func (nv NodeView) LacksRoom(g Group) bool {
	full, working := 0, 0
	for _, c := range g[0].Copies {
		switch {
		case c.Unwanted || c.NodeID == g[0].Home:
		case g.hasNoRoomOn(c.NodeID):
			full++
		case nv.Up(c.NodeID) && !nv.isDrained(c.NodeID):
			working++
		}
	}
	return full > 0 && working < g.Settings().Copies-1
}

// evacuationTarget is like Placer.EvacuationTarget, and skips nodes without room. ok is false while the disks are being measured.
func (p *planner) evacuationTarget(g Group) (nodeID, why string, ok bool) {
	nodeID, why = p.Placer.EvacuationTarget(g)
	if nodeID == "" || !p.Placer.RoomFor(g, nil).needOn(nodeID).isNew {
		return nodeID, why, true
	}
	room, ok := p.measureRoom(g)
	nodeID, why = p.Placer.With(room).EvacuationTarget(g)
	return nodeID, why, ok
}

// newCopyNodes chooses up to count further nodes for the replicas of a group. It chooses no node without a replica while the
// disks are being measured. If too few nodes have room, it records that in a replica without data.
func (p *planner) newCopyNodes(g Group, keep []string, count int) (chosen []string) {
	var candidates []string
	for _, n := range p.Placer.Candidates(g) {
		if !slices.Contains(keep, n.ID) && !g.hasOutgrown(n.ID) {
			candidates = append(candidates, n.ID)
		}
	}
	isNew := func(id string) bool {
		c, has := g[0].CopyOn(id)
		return !has || c.Unwanted || g.hasNoRoomOn(id)
	}
	var room Room
	isMeasured := false
	if slices.ContainsFunc(candidates[:min(count, len(candidates))], isNew) {
		room, isMeasured = p.measureRoom(g)
	}
	var full []string
	for _, id := range candidates {
		switch {
		case !isNew(id):
			chosen = append(chosen, id)
		case !isMeasured:
		case room.Refusal(id) != "":
			full = append(full, id)
		case p.mayTryAgain(g, id):
			chosen = append(chosen, id)
		}
	}
	suitable := p.Nodes.suitable(g)
	slices.SortStableFunc(chosen, func(a, b string) int {
		return cmp.Or(
			falseFirst(!suitable(p.Nodes.get(a)), !suitable(p.Nodes.get(b))),
			falseFirst(isNew(a) && room.isTight(a), isNew(b) && room.isTight(b)),
		)
	})
	chosen = chosen[:min(count, len(chosen))]
	for _, id := range chosen {
		p.Placer.loads()[id] += len(g)
		g.clearNoRoom(id)
	}
	isExplained := slices.ContainsFunc(g[0].Copies, func(c api.VolumeCopy) bool { return g.hasNoRoomOn(c.NodeID) })
	if len(chosen) < count && len(full) > 0 && !isExplained {
		g.recordNoRoom(full[0], room.Refusal(full[0]))
	}
	return chosen
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// mayTryAgain reports whether a node that seems to have room may get a first transfer. The delay after a failure keeps
// data whose size is not known from being sent all the time.
func (p *planner) mayTryAgain(g Group, nodeID string) bool {
	c, _ := g[0].CopyOn(nodeID)
	return !c.NoRoom || c.Failures == 0 || p.due(c.TriedAt, reconcile.Delay(copyRetry, copyRetryMax, c.Failures-1))
}

func (g Group) recordNoRoom(nodeID, why string) {
	for _, u := range g {
		if c, _ := u.CopyOn(nodeID); c.Unwanted {
			return // The node may have room once the unwanted replica is removed.
		}
	}
	for _, u := range g {
		c := u.editCopy(nodeID)
		c.NoRoom = true
		c.Problem = why
	}
}

// clearNoRoom lets the first transfer to a node begin. The count of its failures stays.
func (g Group) clearNoRoom(nodeID string) {
	for _, u := range g {
		if c, _ := u.CopyOn(nodeID); c.NoRoom && !c.Unwanted {
			*u.editCopy(nodeID) = api.VolumeCopy{NodeID: nodeID, Failures: c.Failures, OnDisk: c.OnDisk}
		}
	}
}

// isBeingReplaced reports whether a node other than the given one is getting its first transfer of a volume.
func (u *Use) isBeingReplaced(nodeID string) bool {
	return slices.ContainsFunc(u.Copies, func(c api.VolumeCopy) bool {
		return c.NodeID != nodeID && c.At.IsZero() && !c.NoRoom && !c.Unwanted && c.Problem == ""
	})
}

// dropPartialCopies frees the space that a first transfer has taken before it failed. The node has only deleted the part of
// the volume that did not fit.
func (p *planner) dropPartialCopies(g Group, nodeID string) {
	for _, u := range g {
		if c, _ := u.CopyOn(nodeID); c.Failures > 0 {
			p.runCleanupJob(u, nodeID, api.VolumeJob{Kind: api.JobDropCopy}, stamp(c.TriedAt))
		}
	}
}
