package volumes

import (
	"fmt"
	"maps"
	"slices"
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
	Home    string // "" if no node has any
	Created bool
	Driver  string // set if the volume needs no home
	Problem string // why that cannot be decided
}

// locate finds the node with a volume's data, before its first task gets one.
func (p *planner) locate(u *Use) {
	if u.stored == nil || u.stored.State != api.VolumeLocating {
		return // only an answer counts that was given after tasks had to wait
	}
	if facts, done := p.ask("", u.Name, askAgain, "locate", u.ID); done {
		p.Locate(u, facts)
	}
}

// Locate gives a volume the home that the answers of the nodes show, or the problem that prevents it.
func (s *Survey) Locate(u *Use, facts map[string]api.VolumeFacts) {
	at := s.find(u, facts)
	if u.explain(at.Problem); at.Problem != "" {
		return
	}
	if u.Home != at.Home || !at.Created {
		u.spareBackups()
	}
	v := u.Edit()
	if v.Home != at.Home {
		v.Fresh, v.Notice, v.Bytes = false, "", 0
	}
	v.State, v.Home, v.Created = api.VolumeReady, at.Home, at.Created
	if at.Driver != "" {
		v.State = api.VolumeShared
	}
}

// SetHome makes what a node has the data of a volume, as a user says. The old home sets its own aside.
func (u *Use) SetHome(nodeID string, facts api.VolumeFacts, now time.Time) {
	if u.Operation != nil {
		u.abandonArrival()
		u.end("another home was chosen", true, now)
	}
	if u.Home != nodeID || !facts.HasData {
		u.spareBackups()
	}
	u.changeHome(nodeID, now, false)
	v := u.Edit()
	v.State, v.Problem, v.Created = api.VolumeReady, "", facts.Exists
	v.Fresh, v.Notice, v.Bytes = false, "", 0
	if u.stored == nil {
		v.Labels = facts.Labels
	}
	u.Follow()
	v.State = api.VolumeReady // its services are no reason to look for it again
}

// find decides where a volume's data is, by the answers of the nodes. Several may have data of that name,
// left by tasks that moved in Swarm's way: the service has seen that of its last task.
func (s *Survey) find(u *Use, facts map[string]api.VolumeFacts) location {
	if f, answered := facts[u.Home]; u.Home != "" && (!answered || f.HasData && f.Driver == "" || !f.Exists && u.hasCopy()) {
		return location{Home: u.Home, Created: u.Created || f.Exists}
	}
	var with []string
	for _, id := range slices.Sorted(maps.Keys(facts)) {
		if f := facts[id]; f.Driver != "" {
			return location{Driver: f.Driver}
		} else if f.HasData && !u.isFormer(id) {
			with = append(with, id)
		}
	}
	at, last := u.nodesOfTasks()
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
	for n := range s.view.Nodes.All() {
		if _, answered := facts[n.ID]; !answered && s.Up(n.ID) {
			return location{Problem: "node " + s.NodeName(n.ID) + " has not said yet whether it has data of it"}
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

// confirm asks the home whether the volume has data: a task may end before it is seen running.
func (p *planner) confirm(u *Use) {
	if u.Created || u.Operation != nil || !p.Up(u.Home) || slices.ContainsFunc(u.Tasks, func(t *api.Task) bool { return atWork(t, u.Home) }) {
		return
	}
	var last time.Time // each task is a reason to ask again
	for _, t := range u.Tasks {
		if t.NodeID == u.Home && t.UpdatedAt.After(last) {
			last = t.UpdatedAt
		}
	}
	if facts, _ := p.ask(u.Home, u.Name, lookAgain, "confirm", stamp(last)); facts[u.Home].HasData {
		u.Edit().Created = true
	}
}

// release lets go of a home that has no data: a service that cannot run there need not wait for it, and a
// volume without services need not be listed.
func (p *planner) release(u *Use) {
	if u.Operation != nil || slices.ContainsFunc(u.Tasks, func(t *api.Task) bool { return t.NodeID != "" && !ended(t) }) {
		return
	}
	waiting := slices.IndexFunc(u.Tasks, func(t *api.Task) bool { return !ended(t) && t.Status.Err != "" && !t.NotBefore.After(t.UpdatedAt) })
	forgettable := len(u.Users) == 0 && len(u.Copies)+len(u.Former) == 0 && u.Backup == nil
	switch {
	case u.Home == "":
		p.deleted[u] = forgettable && p.due(u.UpdatedAt, keepEmpty)
	case !p.Up(u.Home):
	case waiting >= 0:
		facts, _ := p.ask(u.Home, u.Name, lookAgain, "release", u.Tasks[waiting].ID)
		if f, answered := facts[u.Home]; answered && !f.HasData && (f.Exists || !u.Created) {
			u.Edit().State = api.VolumeLocating
		}
	case forgettable:
		facts, _ := p.ask(u.Home, u.Name, lookAgain, "forget", stamp(u.UpdatedAt))
		f, answered := facts[u.Home]
		p.deleted[u] = answered && !f.HasData && p.due(u.UpdatedAt, keepEmpty)
	}
}
