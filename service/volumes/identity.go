package volumes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/internal/control"
)

// identifyAgain is the wait after a home could not store the identity of its data.
const identifyAgain = time.Minute

// identify has the home store the identity of the volume's data, and learns it if the home knows better.
func (p *planner) identify(u *Use, g Group) {
	if u.Home == "" || u.Unverified {
		return
	}
	if u.Data.IsUnset() { // release fffd74c has written the record
		u.setData(u.Data.Next(p.now))
	}
	if u.Identified || !u.Created || u.Lost != "" || !p.identifies(u.Home) {
		return
	}
	job := api.VolumeJob{Kind: api.JobIdentify, Volumes: Group{u}.jobVolumes()}
	r, done := p.do(work{key: key(u.ID, "identify", u.Home, u.Data.ID), nodeID: u.Home, job: job, patience: shortPatience, again: identifyAgain})
	switch {
	case !done || r.err != nil:
	case r.Data.ID != u.Data.ID:
		u.setData(r.Data.Next(p.now, u.Data))
	default:
		u.Edit().Identified = true
		g.RetryRefusedTransfers()
	}
}

// RetryRefusedTransfers repeats the transfers that waited for a confirmation, because a user may have given it.
func (g Group) RetryRefusedTransfers() {
	for _, u := range g {
		for i, c := range u.Copies {
			if c.AwaitsConfirmation() {
				u.Edit().Copies[i].TriedAt = time.Time{}
			}
		}
	}
}

// setLost records why the home does not have the data; "" if it has.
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
	v.Data = data
	v.Identified = false
}

// Confirm accepts the data that the home has now, even if it is empty or far smaller than before. The new
// line makes the nodes move their replicas to the trash.
func (s *Survey) Confirm(u *Use, home api.VolumeFacts, now time.Time) {
	lost := s.LossAtHome(u, home) != ""
	if lost {
		u.spareBackups()
		u.Edit().Created = home.Exists || home.Lost != ""
	}
	if lost || slices.ContainsFunc(u.Copies, func(c api.VolumeCopy) bool { return c.Shrunk }) {
		u.setData(u.Data.NextLine(now, home.Data))
		u.setLost("", now)
	}
}

// identifies reports whether a node is up, and stores the identities of data.
func (s *Survey) identifies(nodeID string) bool {
	return s.Up(nodeID) && slices.Contains(s.node(nodeID).Features, api.FeatureDataSafety)
}

// LossAtHome returns why the home does not have the data that the volume had there; "" if it has.
func (s *Survey) LossAtHome(u *Use, home api.VolumeFacts) string {
	switch {
	case home.Lost == api.VolumeEmptied && u.Settings().MayShrink:
		return "" // the home learns of the label with the next task, transfer or backup
	case home.Lost != "":
		return home.Lost
	case !u.Created:
		return ""
	case !home.Exists:
		return api.VolumeRemoved
	case u.Identified && home.Data.IsUnset() && !home.HasData && s.identifies(u.Home):
		return api.VolumeRecreated
	case u.isRolledBack(home):
		return api.VolumeRolledBack
	}
	return ""
}

// isRolledBack reports whether a node has an older generation than the home is known to have had.
func (u *Use) isRolledBack(f api.VolumeFacts) bool { return u.Identified && u.Data.Replaces(f.Data) }

// hasRejoined reports whether a node may be the machine of a former node, which has joined again under a new
// ID. A clone of that machine would have the same data, but only as of the time when it was made.
func (s *Survey) hasRejoined(formerID, nodeID string) bool {
	former, n := s.node(formerID), s.node(nodeID)
	if former == nil {
		return true
	}
	if n == nil || former.Status.State != swarm.NodeStateDown {
		return false
	}
	return former.Status.Message == control.NodeLeft || s.hasSameHostname(formerID, nodeID)
}

func (s *Survey) hasSameHostname(a, b string) bool {
	return s.node(a) != nil && s.node(b) != nil && s.node(a).Description.Hostname == s.node(b).Description.Hostname
}

// identified returns the data with an identity that nodes have reported, by node.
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

// knownData returns the generations that a decision about the volume replaces: those that nodes report, and
// those of a conflict.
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

// newest returns the data that no other data has replaced, with volumes before replicas. If it has more than
// one identity, the data has diverged.
func (u *Use) newest(found []api.FoundData) []api.FoundData {
	newest := slices.DeleteFunc(slices.Clone(found), func(f api.FoundData) bool {
		// The home may not have stored the record's identity yet.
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

// choose returns the location of the newest data, or the conflict that a user has to resolve. newest is not empty.
func (s *Survey) choose(u *Use, newest []api.FoundData) location {
	// One entry stands for each generation. Only volumes on several nodes, none of them the home, need more.
	var rivals []api.FoundData
	for _, f := range newest {
		sameAs := func(r api.FoundData) bool { return r.Data.ID == f.Data.ID && (f.Replica || r.NodeID == u.Home) }
		if !slices.ContainsFunc(rivals, sameAs) {
			rivals = append(rivals, f)
		}
	}
	if first := rivals[0]; len(rivals) == 1 && !first.Replica {
		return location{Home: first.NodeID, Created: true, Data: first.Data}
	}
	return location{Problem: s.describeConflict(u, rivals), Conflict: rivals}
}

// describeConflict names the data that a user has to choose from, and the commands that choose.
func (s *Survey) describeConflict(u *Use, rivals []api.FoundData) string {
	var places, commands []string
	for _, r := range rivals {
		node := s.NodeName(r.NodeID)
		place := fmt.Sprintf("generation %d (since %s)", r.Data.Generation, r.Data.Since.UTC().Format(timeFormat))
		command := fmt.Sprintf("\"shoal volume update --home %s %s\"", node, u.Name)
		if r.Replica {
			place = "a volume replica of " + place
			command = fmt.Sprintf("\"shoal volume failover %s %s\"", u.Name, node)
		}
		places = append(places, "node "+node+" has "+place)
		commands = append(commands, command)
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
