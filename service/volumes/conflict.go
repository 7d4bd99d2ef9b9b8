package volumes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
)

// identified returns the volumes and complete volume replicas for which nodes have reported a data identity,
// sorted by node ID.
func identified(facts map[string]api.VolumeFacts) (found []api.FoundData) {
	for _, id := range slices.Sorted(maps.Keys(facts)) {
		f := facts[id]
		if !f.Data.IsUnset() {
			found = append(found, api.FoundData{NodeID: id, Data: f.Data})
		}
		if r := f.Replica; r != nil && r.Complete && !r.Data.IsUnset() {
			found = append(found, api.FoundData{NodeID: id, Data: r.Data, Replica: true})
		}
	}
	return found
}

// knownData returns the generations of a volume's data that are superseded when a user chooses which data to
// use. These are the related generations that nodes report, and the generations in a recorded conflict.
func (u *Use) knownData(facts map[string]api.VolumeFacts) (known []api.DataIdentity) {
	for _, found := range identified(facts) {
		if u.Data.Related(found.Data) {
			known = append(known, found.Data)
		}
	}
	for _, found := range u.Conflict {
		known = append(known, found.Data)
	}
	return known
}

// newest returns the copies of a volume's data that no later generation has superseded, with volumes sorted
// before volume replicas. If the result has more than one data identity, the data has diverged.
func (u *Use) newest(found []api.FoundData) []api.FoundData {
	newest := slices.DeleteFunc(slices.Clone(found), func(f api.FoundData) bool {
		// The home node may not have stored the data identity from the cluster state yet, so its data does
		// not count as superseded by that identity.
		byRecord := u.Data.Replaces(f.Data) && (f.Replica || f.NodeID != u.Home)
		return byRecord || slices.ContainsFunc(found, func(other api.FoundData) bool { return other.Data.Replaces(f.Data) })
	})
	rank := func(f api.FoundData) int {
		switch {
		case f.Replica:
			return 2
		case f.NodeID != u.Home:
			return 1
		}
		return 0
	}
	slices.SortStableFunc(newest, func(a, b api.FoundData) int { return cmp.Compare(rank(a), rank(b)) })
	return newest
}

// choose returns the location of a volume's newest data, or the conflict that a user has to resolve. The
// argument newest must not be empty.
func (l *Locator) choose(u *Use, newest []api.FoundData) location {
	isOriginal := func(f api.FoundData) bool {
		return !f.Replica && f.Data.ID == u.Data.ID && l.nodes.isHomeMachine(u, f.NodeID)
	}
	if slices.ContainsFunc(newest, isOriginal) {
		newest = slices.DeleteFunc(slices.Clone(newest), func(f api.FoundData) bool { return l.nodes.mayBeClone(u, f) })
	}
	// Keep one candidate per generation of the data. A generation needs several candidates only if several
	// nodes have it as a volume and none of them is the home node.
	var rivals []api.FoundData
	for _, f := range newest {
		sameAs := func(r api.FoundData) bool { return r.Data.ID == f.Data.ID && (f.Replica || r.NodeID == u.Home) }
		if !slices.ContainsFunc(rivals, sameAs) {
			rivals = append(rivals, f)
		}
	}
	if first := rivals[0]; len(rivals) == 1 && !first.Replica && !l.nodes.mayBeClone(u, first) {
		return location{Home: first.NodeID, Created: true, Data: first.Data}
	}
	return location{Problem: l.describeConflict(u, rivals), Conflict: rivals}
}

// describeConflict returns a message that lists the conflicting copies of a volume's data, and the command
// with which a user selects each copy.
func (l *Locator) describeConflict(u *Use, rivals []api.FoundData) string {
	var places, commands []string
	for _, r := range rivals {
		node := l.nodes.argument(r.NodeID)
		place := fmt.Sprintf("generation %d (since %s)", r.Data.Generation, r.Data.Since.UTC().Format(timeFormat))
		command := fmt.Sprintf("\"shoal volume update --home %s %s\"", node, u.Name)
		if r.Replica {
			place = "a volume replica of " + place
			command = fmt.Sprintf("\"shoal volume failover %s %s\"", u.Name, node)
		}
		places = append(places, "node "+node+" has "+place)
		commands = append(commands, command)
	}
	if len(rivals) == 1 && !rivals[0].Replica {
		ways := "Start the home node or join it again, "
		if u.hasCopy() {
			ways += fmt.Sprintf("promote a volume replica with \"shoal volume failover %s\", ", u.Name)
		}
		return fmt.Sprintf("%s, but its hardware differs from the home node's. It may be a clone with old data, or the home node with "+
			"changed network interfaces. %sor use the data on node %s: %s", places[0], ways, l.nodes.argument(rivals[0].NodeID), commands[0])
	}
	if len(rivals) == 1 && u.Home == "" {
		return fmt.Sprintf("no node that is up has the volume, but %s. It may be left from an earlier volume of this name. "+
			"Promote the replica with %s, or start empty: \"shoal volume update --force --home NODE %s\"", places[0], commands[0], u.Name)
	}
	if len(rivals) == 1 {
		return fmt.Sprintf("no node that is up has its newest data, but %s. Start the nodes that are down, promote the replica with %s, "+
			"or use the data of another node: \"shoal volume update --force --home NODE %s\"", places[0], commands[0], u.Name)
	}
	return fmt.Sprintf("its data has diverged: %s. Choose with %s; the other data is kept", strings.Join(places, ", and "), strings.Join(commands, " or "))
}

// argument returns the name of a node, or its ID if the name does not select that node. A machine that has rejoined
// shares its name with its old entry.
func (nv NodeView) argument(nodeID string) string {
	name := nv.Name(nodeID)
	if n, err := control.FindNode(nv.view, name); err != nil || n.ID != nodeID {
		return nodeID
	}
	return name
}

// inConflict reports whether a generation of a volume's data is part of a conflict that a user has to resolve.
func (u *Use) inConflict(data api.DataIdentity) bool {
	return slices.ContainsFunc(u.Conflict, func(f api.FoundData) bool { return f.Data.ID == data.ID })
}
