package volumes

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const (
	ready   = swarm.TaskStateReady
	running = swarm.TaskStateRunning
)

const (
	// askAgain is how often nodes are queried while a task is waiting for their answer to change.
	askAgain = 3 * time.Second
	// lookAgain is how often nodes are queried about data that users remove manually.
	lookAgain = 10 * time.Minute
	// keepEmpty is how long the record of a volume without data and without services is kept, so that waiting
	// clients can still read the outcome of its operation.
	keepEmpty = time.Minute
)

// location is where the data of a volume was found.
type location struct {
	Home    string // empty if no node has data of the volume
	Created bool
	Data    api.DataIdentity // the identity of the data on the home node, if the identity decided the location
	Driver  string           // set if the volume needs no home node because of its driver
	Problem string           // why the location cannot be determined
	// Conflict lists the conflicting versions of the volume's data, between which a user must choose. See api.Volume.
	Conflict []api.FoundData
	// HostPath is set if the volume's driver stores the data at a local path on each node instead of in
	// shared storage. See api.Volume.
	HostPath string
}

// Locator decides from the answers of the nodes which node has a volume's data, and makes that node the home node.
type Locator struct {
	view   *store.View
	nodes  NodeView
	byName map[string]*Use // all volumes, because data that is used together gets the same home node
}

// locate finds the node that has a volume's data, before the volume's first task is assigned to a node.
func (p *planner) locate(u *Use) {
	if u.stored == nil || u.stored.State != api.VolumeLocating {
		// Wait until the volume's "locating" state is stored, because that state makes the volume's tasks
		// wait. Only answers that nodes give after that point are used.
		return
	}
	reports, done := p.askAboutGroup(u, "locate", u.ID, strconv.FormatBool(u.Unverified))
	if done && (!u.Unverified || !p.awaitsNodes(reports[u.InspectName()])) {
		p.Locator.Locate(u, reports, p.now)
	}
}

// Locate sets the home node of a volume from the answers of the nodes, or records the problem that prevents
// choosing a home node.
func (l *Locator) Locate(u *Use, reports Reports, now time.Time) {
	if u.IsHostPath() {
		l.locateHostPath(u, reports)
		return
	}
	facts := reports[u.Name]
	at := l.find(u, facts)
	u.explain(at.Problem)
	if u.Unverified || len(at.Conflict) > 0 {
		u.Edit().Conflict = at.Conflict
		u.Unverified = true
		l.learnReplicas(u, facts)
	}
	if at.Problem != "" {
		return
	}
	if u.keepsHostPath(at.HostPath) {
		u.bindTo(at.HostPath)
		if facts[u.Home].HostPath == "" {
			u.Home = "" // The binding is that of another node.
		}
		return
	}
	if u.Unverified && at.Created {
		l.resume(u, at, facts, now)
		return
	}
	if isNew := u.Data.IsUnset() && at.Home == "" && at.Driver == ""; isNew && len(reports) > 1 && l.homeOfGroup(u) == "" {
		at.Home = l.nodeWithMostData(u, reports)
	}
	// A volume that its application has emptied is still the same volume, and its last large backup is kept anyway.
	isEmptied := at.Home == "" && facts[u.Home].Exists && u.isCurrent(facts[u.Home])
	if !isEmptied && (u.Home != at.Home || !at.Created) {
		u.suspendPruning()
	}
	home, answered := facts[at.Home]
	removedOnPurpose := u.Lost != "" && !u.hasCopy() && !l.mayHaveMoved(u) && answered && home.Lost == "" && !home.HasData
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

// SetHome makes a node the volume's home node at a user's request, so that the data on this node becomes the
// volume's data. The old home node sets its own data aside. facts holds the answers of all nodes.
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
		u.suspendPruning()
		u.setData(u.Data.NextLine(now, replaced...))
	}
	u.changeHome(nodeID, now, false)
	u.setOtherFilesAside(facts, now)
	u.decided(now)
	v := u.Edit()
	v.SetProblem("", nil)
	if v.Created && !chosen.Exists {
		v.RepairedAt = now.UTC() // The leader may not have recorded the loss yet.
	}
	v.Created = chosen.Exists || chosen.Lost != ""
	v.Fresh, v.Notice, v.Bytes = false, "", 0
	if u.stored == nil {
		v.Labels, v.Declared = chosen.Labels, nil
		u.declareGiven()
	}
	u.Follow()
	v.State = api.VolumeReady // a change in the volume's services must not trigger a new search for the data
}

// decided ends the verification of a volume and clears any conflict, because a user or a failover has chosen
// the volume's data.
func (u *Use) decided(now time.Time) {
	v := u.Edit()
	v.State = api.VolumeReady
	u.setLost("", now)
	v.Unverified = false
	v.Conflict = nil
	v.Awaited = false
}

// find determines the location of a volume's data from the answers of the nodes.
func (l *Locator) find(u *Use, facts map[string]api.VolumeFacts) location {
	if u.Unverified {
		return l.verify(u, facts)
	}
	f, answered := facts[u.Home]
	// If a user removes the volume of a removed service, assume that the user wants to start with an empty
	// volume, unless the volume has a replica.
	lost := f.Lost != "" || l.mayHaveMoved(u) && f.Driver == "" || u.hasCopy() && (!f.Exists || l.LossAtHome(u, f) != "")
	if u.Home != "" && (!answered || f.HasData && f.Driver == "" || lost) {
		return location{Home: u.Home, Created: u.Created || f.Exists}
	}
	return l.search(u, facts)
}

// mayHaveMoved reports whether a volume that is missing on its home node may be on a node that is down. A
// record that was restored from a cluster backup does not show later moves.
func (l *Locator) mayHaveMoved(u *Use) bool {
	return u.Lost == api.VolumeRemoved && l.nodes.hasNodeDown()
}

// search looks for the data of a volume on all nodes. Several nodes may have a volume of that name, left
// behind by tasks that moved without their data, as they do in Swarm. In that case, search prefers the data
// that the service's last task used.
func (l *Locator) search(u *Use, facts map[string]api.VolumeFacts) location {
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
		if home := l.homeAmongReaders(u, at, facts); home != "" && len(with) == 0 {
			return location{Home: home, Created: facts[home].Exists}
		}
		return undecided(u, "tasks use it on "+l.nodes.list(at))
	case slices.Contains(with, last):
		return location{Home: last, Created: true}
	case last != "" && !answered && l.nodes.get(last) != nil:
		return location{Home: last, Created: true}
	}
	if problem := l.nodes.silentNode(facts); problem != "" {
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
			return l.choose(u, newest)
		}
	}
	switch len(with) {
	case 0:
		// the task is about to run, and a home node is otherwise only chosen when a task is scheduled
		if i := slices.IndexFunc(u.Tasks, placed); i >= 0 {
			return location{Home: u.Tasks[i].NodeID}
		}
		return location{}
	case 1:
		return location{Home: with[0], Created: true}
	}
	return undecided(u, "it has data on "+l.nodes.list(with))
}

// isReplicaOfEmpty reports whether the volume that a replica was made from exists on some node and is empty.
func isReplicaOfEmpty(replica api.FoundData, facts map[string]api.VolumeFacts) bool {
	for _, f := range facts {
		if f.Exists && !f.HasData && (f.Data.ID == replica.Data.ID || f.Data.Replaces(replica.Data)) {
			return true
		}
	}
	return false
}

// silentNode returns the description of a problem if some node is up but has not answered.
func (nv NodeView) silentNode(facts map[string]api.VolumeFacts) string {
	for n := range nv.view.Nodes.All() {
		if _, answered := facts[n.ID]; !answered && nv.Up(n.ID) {
			return "node " + nv.Name(n.ID) + " has not yet reported whether it has data of the volume"
		}
	}
	return ""
}

func undecided(u *Use, why string) location {
	return location{Problem: fmt.Sprintf("%s: choose with \"shoal volume update --home NODE %s\", or give it the label %s=false", why, u.Name, api.HomeLabel)}
}

func (nv NodeView) list(ids []string) string {
	var names []string
	for _, id := range ids {
		names = append(names, nv.Name(id))
	}
	slices.Sort(names)
	if len(names) > 5 {
		names = append(names[:4], fmt.Sprintf("%d more", len(names)-4))
	}
	return strings.Join(names[:len(names)-1], ", ") + " and " + names[len(names)-1]
}

// nodesOfTasks returns the nodes of the tasks that use a volume, and the node of the most recent task that
// had a container.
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
