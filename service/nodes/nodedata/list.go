// Package nodedata finds the data that the cluster keeps on a node. Drains wait for that list to become empty, and a
// node leaves or is removed without --force only if the list has no last copy of anything.
package nodedata

import (
	"fmt"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// List returns the data that has yet to move off a node.
func List(c *control.Control, v *store.View, n *api.Node) []api.HeldData {
	return newLister(v, n).list(c)
}

// Stored is like List without the images, which are not in the store.
func Stored(v *store.View, n *api.Node) []api.HeldData {
	return newLister(v, n).stored()
}

type lister struct {
	*volumes.Survey
	node *api.Node
	// willMove has the volumes that are expected to get another home node, so that their restore points can follow.
	willMove map[string]bool
	// answers has the sizes of volumes and the free space of nodes. It is nil unless the nodes have been asked.
	answers api.VolumeAnswers
}

func newLister(v *store.View, n *api.Node) *lister {
	return &lister{Survey: volumes.NewSurvey(v), node: n}
}

func (l *lister) list(c *control.Control) []api.HeldData {
	all := l.stored()
	if c.HeldImages != nil {
		all = append(all, c.HeldImages(l.node)...)
	}
	return all
}

func (l *lister) stored() []api.HeldData {
	all := []api.HeldData{}
	for _, u := range l.Volumes {
		if u.State == api.VolumeRemoving || u.State == api.VolumeShared {
			continue
		}
		if u.IsHostPath() {
			all = append(all, l.hostPath(u)...)
		} else {
			all = slices.Concat(all, l.home(u), l.replica(u))
		}
		all = append(all, l.setAside(u)...)
	}
	return append(all, l.restorePoints()...)
}

func (l *lister) hostPath(u *volumes.Use) []api.HeldData {
	// Services leave a path with logs, and a path whose content another node has, too.
	staysHere := u.Home == l.node.ID && !u.Logs && u.Content.Digest == ""
	wasWrittenHere := u.Left.NodeID == l.node.ID && u.Left.Written
	if !staysHere && !wasWrittenHere {
		return nil
	}
	return []api.HeldData{{
		Kind:        api.HeldHostPath,
		Name:        u.Name,
		Description: "host path " + u.HostPath,
		IsLastCopy:  true,
		Obstacle: fmt.Sprintf(`shoal does not move host paths: stop its services, copy the files to another node, `+
			`and run "shoal volume update --home NODE %s"`, u.Name),
	}}
}

func (l *lister) home(u *volumes.Use) []api.HeldData {
	held := api.HeldData{Kind: api.HeldVolume, Name: u.Name, Description: "volume " + u.Name}
	switch op := u.Operation; {
	case u.Home == l.node.ID:
		// While the node is up, it has writes that no volume replica has.
		held.IsLastCopy = u.Created && u.Lost == "" && (l.Nodes.Up(u.Home) || !l.hasOtherReplica(u))
	case op == nil || op.To != l.node.ID:
		return nil
	}
	return []api.HeldData{held}
}

// hasOtherReplica reports whether another node that is up has a complete replica of a volume.
func (l *lister) hasOtherReplica(u *volumes.Use) bool {
	return slices.ContainsFunc(u.Copies, func(c api.VolumeCopy) bool {
		return c.NodeID != l.node.ID && isComplete(c) && !c.Superseded && l.Nodes.Up(c.NodeID)
	})
}

func isComplete(c api.VolumeCopy) bool { return !c.At.IsZero() && !c.Unwanted }

// replica lists the node's replica of a volume. The leader gives up the replica of a drained node only when all other
// replicas are complete, so the volume is protected as before once the replica is no longer listed.
func (l *lister) replica(u *volumes.Use) []api.HeldData {
	g := volumes.GroupOf(u)
	isReplicated := g.Settings().Copies > 1
	held := api.HeldData{Kind: api.HeldReplica, Name: u.Name, Description: "the replica of volume " + u.Name}
	if isReplicated && l.countOtherNodes(g) < g.Settings().Copies {
		held.Obstacle = "no other node can take it"
	}
	if u.Home == l.node.ID { // A move turns the data here into a replica.
		if held.Obstacle == "" {
			return nil
		}
		held.Description = "a replica of volume " + u.Name
		return []api.HeldData{held}
	}
	own, _ := u.CopyOn(l.node.ID)
	wasHome := slices.ContainsFunc(u.Former, func(h api.FormerHome) bool { return h.NodeID == l.node.ID && h.Moved && h.Aside == "" })
	homeHasData := l.Nodes.Up(u.Home) && u.Lost == ""
	isNeeded := isReplicated || !homeHasData || u.Operation != nil && u.Operation.From == l.node.ID
	if !isNeeded || !isComplete(own) && !wasHome {
		return nil
	}
	if !homeHasData {
		held.IsLastCopy = !l.hasOtherReplica(u)
		held.Obstacle = `the data on the volume's home node is not available: see "shoal volume ls"`
	}
	for _, c := range u.Copies {
		if c.NodeID != l.node.ID && c.Problem != "" && !c.Unwanted && c.At.IsZero() {
			held.Problem = c.Problem
		}
	}
	return []api.HeldData{held}
}

// countOtherNodes returns how many other nodes have the data of a group and can keep it, or can take it.
func (l *lister) countOtherNodes(g volumes.Group) int {
	nodes := map[string]bool{g[0].Home: true}
	room := l.Placer.RoomFor(g, l.answers)
	for _, n := range l.Placer.Candidates(g) {
		nodes[n.ID] = room.Refusal(n.ID) == ""
	}
	for _, c := range g[0].Copies {
		n, exists := l.View().Nodes.Get(c.NodeID)
		if exists && !c.Unwanted && l.Nodes.Up(n.ID) && n.Spec.Availability != swarm.NodeAvailabilityDrain {
			nodes[n.ID] = !c.NoRoom
		}
	}
	maps.DeleteFunc(nodes, func(id string, canKeep bool) bool { return id == l.node.ID || !canKeep })
	return len(nodes)
}

// setAside lists the versions of a volume's data that the cluster does not use, but never deletes. The data of a node
// that has stayed down after a failover is not listed, because the failover has given it up.
func (l *lister) setAside(u *volumes.Use) (all []api.HeldData) {
	add := func(description, obstacle string) {
		all = append(all, api.HeldData{Kind: api.HeldSetAside, Name: u.Name, Description: description, IsLastCopy: true, Obstacle: obstacle})
	}
	for _, h := range u.Former {
		isKept := h.Aside != "" || !h.Moved && l.Nodes.Up(h.NodeID)
		if h.NodeID == l.node.ID && isKept && !u.IsHostPath() {
			name := h.Aside
			if name == "" {
				name = api.AsideName(u.Name, h.Until)
			}
			add("the set-aside data "+name, fmt.Sprintf(`copy the files that you need, and run "shoal volume rm %s"`, name))
		}
	}
	if u.Home != l.node.ID && slices.ContainsFunc(u.Conflict, func(f api.FoundData) bool { return f.NodeID == l.node.ID }) {
		add("a conflicting version of volume "+u.Name, fmt.Sprintf(`choose a version with "shoal volume update --home NODE %s"`, u.Name))
	}
	return all
}

// restorePoints lists each point once, with the first obstacle of its parts on the node.
func (l *lister) restorePoints() (all []api.HeldData) {
	for p := range l.View().RestorePoints.All() {
		isHere := func(part api.PointVolume) bool { return part.NodeID == l.node.ID }
		if p.State == api.PointRemoving || !slices.ContainsFunc(p.Volumes, isHere) {
			continue
		}
		held := api.HeldData{
			Kind:        api.HeldRestorePoint,
			Name:        p.Stack,
			Description: fmt.Sprintf("the restore point of release %d of stack %s", p.Release, p.Stack),
			IsLastCopy:  true,
			Problem:     p.MoveProblem,
		}
		for _, part := range p.Volumes {
			if isHere(part) && held.Obstacle == "" && !l.willMove[part.Name] {
				_, held.Obstacle = volumes.PointDestination(l.View(), p, part)
			}
		}
		all = append(all, held)
	}
	return all
}
