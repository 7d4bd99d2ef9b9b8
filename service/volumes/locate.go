package volumes

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

const (
	ready   = swarm.TaskStateReady
	running = swarm.TaskStateRunning
)

const (
	// askAgain is how often nodes are asked while a task waits for their answer to change.
	askAgain = 3 * time.Second
	// lookAgain is how often they are asked about data that users remove by hand.
	lookAgain = 10 * time.Minute
	// keepEmpty is how long a volume without data and services stays, for clients that wait for its outcome.
	keepEmpty = time.Minute
)

// location is where the data of a volume was found.
type location struct {
	Home     string // "" if no node has any
	Created  bool
	Data     api.DataIdentity // that of the data on the home, if that has decided
	Driver   string           // set if the volume needs no home
	Problem  string           // why that cannot be decided
	Conflict []api.FoundData  // see api.Volume
	HostPath string           // see api.Volume
}

// locate finds the node with a volume's data, before its first task gets one.
func (p *planner) locate(u *Use) {
	if u.stored == nil || u.stored.State != api.VolumeLocating {
		return // only an answer counts that was given after tasks had to wait
	}
	facts, done := p.ask("", u.Name, askAgain, "locate", u.ID, strconv.FormatBool(u.Unverified))
	if done && (!u.Unverified || !p.awaitsNodes(facts)) {
		p.Locate(u, facts, p.now)
	}
}

// Locate gives a volume the home that the answers of the nodes show, or the problem that prevents it.
func (s *Survey) Locate(u *Use, facts map[string]api.VolumeFacts, now time.Time) {
	facts = u.acceptEmptied(facts)
	at := s.find(u, facts)
	u.explain(at.Problem)
	if u.Unverified || len(at.Conflict) > 0 {
		u.Edit().Conflict = at.Conflict
		u.Unverified = true
		s.learnReplicas(u, facts)
	}
	if at.Problem != "" {
		return
	}
	if u.Unverified && at.Created {
		s.resume(u, at, facts, now)
		return
	}
	if u.Home != at.Home || !at.Created {
		u.spareBackups()
	}
	home, answered := facts[at.Home]
	removedOnPurpose := u.Lost != "" && !u.hasCopy() && !s.mayHaveMoved(u) && answered && home.Lost == "" && !home.HasData
	switch {
	case at.Driver != "":
	case u.Data.IsUnset():
		u.setData(home.Data.Next(now))
	case u.Created && (u.Home != at.Home || !at.Created || removedOnPurpose):
		u.setData(u.Data.NextLine(now, home.Data))
		u.setLost("", now)
	case u.Home != at.Home:
		u.setData(u.Data.Next(now, home.Data))
	}
	v := u.Edit()
	if v.Home != at.Home {
		v.Fresh, v.Notice, v.Bytes = false, "", 0
	}
	v.State, v.Home, v.Created, v.Unverified = api.VolumeReady, at.Home, at.Created, false
	if at.Driver != "" {
		v.State, v.HostPath = api.VolumeShared, at.HostPath
	}
}

// acceptEmptied returns the facts as the home reports them once it knows that the volume may shrink.
func (u *Use) acceptEmptied(facts map[string]api.VolumeFacts) map[string]api.VolumeFacts {
	home := facts[u.Home]
	if home.Lost != api.VolumeEmptied || !u.Settings().MayShrink {
		return facts
	}
	home.Lost = ""
	home.Exists = true
	facts = maps.Clone(facts)
	facts[u.Home] = home
	return facts
}

// SetHome makes what a node has the data of a volume, as a user says. The old home sets its own aside. facts are
// the answers of all nodes.
func (u *Use) SetHome(nodeID string, facts map[string]api.VolumeFacts, now time.Time) {
	chosen := facts[nodeID]
	if u.Operation != nil {
		u.abandonArrival()
		u.end("another home was chosen", true, now)
	}
	sameData := u.Home == nodeID && !u.isRolledBack(chosen) || !chosen.Data.IsUnset() && chosen.Data.ID == u.Data.ID
	replaced := append(u.knownData(facts), chosen.Data)
	if sameData && chosen.HasData && len(u.Conflict) == 0 && chosen.Data.Line == u.Data.Line {
		u.setData(u.Data.Next(now, replaced...))
	} else {
		u.spareBackups()
		u.setData(u.Data.NextLine(now, replaced...))
	}
	u.changeHome(nodeID, now, false)
	u.decided(now)
	v := u.Edit()
	v.Problem, v.Created = "", chosen.Exists || chosen.Lost != ""
	v.Fresh, v.Notice, v.Bytes = false, "", 0
	if u.stored == nil {
		v.Labels = chosen.Labels
	}
	u.Follow()
	v.State = api.VolumeReady // its services are no reason to look for it again
}

// decided ends the verification and any conflict of a volume, because a user or a failover has said which data it has.
func (u *Use) decided(now time.Time) {
	v := u.Edit()
	v.State = api.VolumeReady
	u.setLost("", now)
	v.Unverified = false
	v.Conflict = nil
}

// find decides where a volume's data is, by the answers of the nodes.
func (s *Survey) find(u *Use, facts map[string]api.VolumeFacts) location {
	if u.Unverified {
		return s.verify(u, facts)
	}
	f, answered := facts[u.Home]
	// A user who removes the volume of a removed service wants to start empty, unless the data has a replica.
	lost := f.Lost != "" || s.mayHaveMoved(u) && f.Driver == "" || u.hasCopy() && (!f.Exists || s.LossAtHome(u, f) != "")
	if u.Home != "" && (!answered || f.HasData && f.Driver == "" || lost) {
		return location{Home: u.Home, Created: u.Created || f.Exists}
	}
	return s.search(u, facts)
}

// mayHaveMoved reports whether a volume that is gone from its home may be on a node that is down. A restored record
// does not know of later moves.
func (s *Survey) mayHaveMoved(u *Use) bool { return u.Lost == api.VolumeRemoved && s.hasNodeDown() }

// search looks for the data of a volume on all nodes. Several may have data of that name, left by tasks that
// moved in Swarm's way: the service has seen that of its last task.
func (s *Survey) search(u *Use, facts map[string]api.VolumeFacts) location {
	var with []string
	for _, id := range slices.Sorted(maps.Keys(facts)) {
		if f := facts[id]; f.Driver != "" {
			return location{Driver: f.Driver, HostPath: f.HostPath}
		} else if (f.HasData || f.Lost != "") && !u.isFormer(id) && (id == u.Home || !u.Data.Replaces(f.Data)) {
			with = append(with, id)
		}
	}
	at, last := u.nodesOfTasks()
	if u.Unverified {
		at, last = nil, ""
	}
	_, answered := facts[last]
	switch {
	case len(at) == 1:
		return location{Home: at[0], Created: facts[at[0]].Exists}
	case len(at) > 1:
		return s.undecided(u, "tasks use it on "+s.nodeList(at))
	case slices.Contains(with, last):
		return location{Home: last, Created: true}
	case last != "" && !answered && s.node(last) != nil:
		return location{Home: last, Created: true}
	}
	if problem := s.silentNode(facts); problem != "" {
		return location{Problem: problem}
	}
	if !slices.ContainsFunc(with, func(id string) bool { return facts[id].Data.IsUnset() }) {
		found := slices.DeleteFunc(identified(facts), func(f api.FoundData) bool {
			if f.Replica {
				return isReplicaOfEmpty(f, facts)
			}
			return !slices.Contains(with, f.NodeID)
		})
		if newest := u.newest(found); len(newest) > 0 {
			return s.choose(u, newest)
		}
	}
	switch len(with) {
	case 0:
		if i := slices.IndexFunc(u.Tasks, placed); i >= 0 { // it is about to run, and only placing a task chooses a home
			return location{Home: u.Tasks[i].NodeID}
		}
		return location{}
	case 1:
		return location{Home: with[0], Created: true}
	}
	return s.undecided(u, "it has data on "+s.nodeList(with))
}

// isReplicaOfEmpty reports whether a node has the volume of a replica, and has nothing in it.
func isReplicaOfEmpty(replica api.FoundData, facts map[string]api.VolumeFacts) bool {
	for _, f := range facts {
		if f.Exists && !f.HasData && (f.Data.ID == replica.Data.ID || f.Data.Replaces(replica.Data)) {
			return true
		}
	}
	return false
}

// silentNode returns a problem if a node is up, and has not answered.
func (s *Survey) silentNode(facts map[string]api.VolumeFacts) string {
	for n := range s.view.Nodes.All() {
		if _, answered := facts[n.ID]; !answered && s.Up(n.ID) {
			return "node " + s.NodeName(n.ID) + " has not said yet whether it has data of it"
		}
	}
	return ""
}

func (s *Survey) undecided(u *Use, why string) location {
	return location{Problem: fmt.Sprintf("%s: choose with \"shoal volume update --home NODE %s\", or give it the label %s=false", why, u.Name, api.HomeLabel)}
}

func (s *Survey) nodeList(ids []string) string {
	var names []string
	for _, id := range ids {
		names = append(names, s.NodeName(id))
	}
	slices.Sort(names)
	if len(names) > 5 {
		names = append(names[:4], fmt.Sprintf("%d more", len(names)-4))
	}
	return strings.Join(names[:len(names)-1], ", ") + " and " + names[len(names)-1]
}

// nodesOfTasks returns the nodes of the tasks that use a volume, and that of the last one that ran.
func (u *Use) nodesOfTasks() (at []string, last string) {
	var newest time.Time
	for _, t := range u.Tasks {
		if t.NodeID != "" && !ended(t) && t.DesiredState == running {
			at = append(at, t.NodeID)
		}
		if c := t.Status.ContainerStatus; c != nil && c.ContainerID != "" && t.CreatedAt.After(newest) {
			newest, last = t.CreatedAt, t.NodeID
		}
	}
	slices.Sort(at)
	return slices.Compact(at), last
}

func (u *Use) hasCopy() bool {
	return slices.ContainsFunc(u.Copies, func(c api.VolumeCopy) bool { return !c.At.IsZero() && !c.Unwanted })
}
