package volumes

import (
	"fmt"
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A host path belongs to its node's administrator. Only a restore writes in or beside it, so it has no generations, no
// replicas and no trash. Its record only says where the services run, and which backups it has.

// maintainHostPath plans the routine work for a host path.
func (p *planner) maintainHostPath(u *Use) {
	u.recordLogs()
	switch {
	case u.stored == nil:
	case u.State == api.VolumeRemoving:
		p.deleted[u] = true
	case u.State == api.VolumeLocating:
		p.locate(u)
	case u.State != api.VolumeReady:
	case u.Home == "":
		if at, _ := u.tasksOf(u.Writers...).nodesOfTasks(); len(at) > 0 {
			u.Edit().State = api.VolumeLocating // A task was placed while the record lost its home node.
		}
	case u.Logs:
		p.followHomeMachine(u)
		p.followLogWriters(u)
		p.observeHostPath(u)
		p.backUp(u)
	default:
		p.followHomeMachine(u)
		p.Locator.updateElsewhere(u)
		p.observeHostPath(u)
		p.watchContent(u)
		p.checkLeftPath(u)
		p.backUp(u)
		p.releaseHostPath(u)
	}
	p.dropUnusedDownloads(u)
	if u.stored != nil && len(u.Users) == 0 && u.State != api.VolumeRemoving {
		p.release(u)
	}
}

// observeHostPath updates the record from what the home node reports, whenever a task there changes.
func (p *planner) observeHostPath(u *Use) {
	if !p.Nodes.Up(u.Home) {
		return
	}
	again := lookAgain
	if u.Lost != "" {
		again = checkAgain
	}
	facts, _ := p.ask(u.Home, u.HostPath, again, "observe", u.versionKey(), stamp(u.lastTaskUpdate()))
	f, answered := p.Nodes.withoutRemoved(facts)[u.Home]
	if !answered {
		return
	}
	u.setLost(f.Lost, p.now)
	if f.HasData && !u.Created {
		u.Edit().Created = true
	}
	if len(u.Users) > 0 && !u.Logs {
		p.recordContent(u, f)
	}
}

// withoutRemoved returns the answers of the nodes that have not been removed since they answered.
func (nv NodeView) withoutRemoved(facts map[string]api.VolumeFacts) map[string]api.VolumeFacts {
	facts = maps.Clone(facts)
	maps.DeleteFunc(facts, func(id string, _ api.VolumeFacts) bool {
		return nv.get(id) == nil
	})
	return facts
}

// isSharedPath reports whether a task finds the same thing at a host path on any of the given nodes. A network file system
// counts only if all of them mount it, because a task on another node would get an empty directory.
func isSharedPath(facts map[string]api.VolumeFacts, nodeIDs []string) bool {
	network, local := false, false
	for _, id := range nodeIDs {
		f, answered := facts[id]
		if f.Special {
			return true
		}
		network = network || f.Network
		local = local || answered && !f.Network
	}
	return network && !local
}

// locateHostPath sets the home node of a host path. Running tasks never have to move for it.
func (l *Locator) locateHostPath(u *Use, reports Reports) {
	isPending := func(o *Use) bool { return !o.IsHostPath() && o.State == api.VolumeLocating && o.Problem == "" }
	if slices.ContainsFunc(u.with, isPending) || u.correctBinding(reports[u.Name]) {
		return
	}
	facts := l.nodes.withoutRemoved(reports[u.HostPath])
	isDisk := api.PathContains("/dev", u.HostPath) // The engine mounts the file system on a volume's device.
	if !isDisk && isSharedPath(facts, l.nodes.allowedNodes(u)) {
		v := u.Edit()
		v.State, v.Home = api.VolumeShared, ""
		v.SetProblem("", nil)
		v.Created, v.Unverified = false, false
		return
	}
	home, problem := l.findHostPath(u, reports)
	u.explain(problem)
	if problem == "" {
		u.Edit().Content.Digest = "" // The path was not watched meanwhile.
		l.setHostHome(u, home, facts[home].HasData || u.Created && home == u.Home)
		l.keepRunningTasks(u, facts)
		if own := reports[u.Name][home]; own.HasData || own.HostPath != "" {
			u.correctBinding(reports[u.Name])
		}
	}
}

// findHostPath returns the home node of a host path, or "" if the node of its first task becomes the home.
func (l *Locator) findHostPath(u *Use, reports Reports) (home, problem string) {
	facts := l.nodes.withoutRemoved(reports[u.HostPath])
	if u.Home != "" {
		f, answered := facts[u.Home]
		// A restore of the cluster gives the ID of the former leader to a new machine.
		isReplaced := u.Created && u.HomeHardware != "" && !l.nodes.isHomeMachine(u, u.Home)
		rejoined := l.rejoinedHome(u)
		switch {
		case !f.HasData && facts[rejoined].HasData:
			return rejoined, ""
		case f.HasData || !answered && u.Created:
			return u.Home, ""
		case isReplaced:
			return "", fmt.Sprintf("node %s is now another machine, which has no files in %s: put the files back, join the former machine, "+
				"or start empty with \"shoal volume update --force --home NODE %s\"", l.nodes.Name(u.Home), u.HostPath, u.Name)
		}
	}
	at, last := u.tasksOf(u.Writers...).nodesOfTasks()
	f, answered := facts[last]
	switch {
	case len(at) > 0:
		return at[max(0, slices.IndexFunc(at, func(id string) bool { return facts[id].HasData }))], ""
	case f.HasData || !answered && l.nodes.get(last) != nil:
		return last, ""
	}
	if i := slices.IndexFunc(u.Tasks, placed); i >= 0 && l.nodes.allowsAny(u.Writers, u.Tasks[i].NodeID) {
		return u.Tasks[i].NodeID, ""
	}
	if home := l.homeOfGroup(u); home != "" {
		return home, ""
	}
	if home := l.nodeWithMostData(u, reports); home != "" {
		return home, ""
	}
	return "", l.nodes.silentNode(reports[u.HostPath])
}

func (l *Locator) setHostHome(u *Use, nodeID string, hasData bool) {
	v := u.Edit()
	if v.Home != nodeID {
		if !v.Logs { // Logs change their node with each drain, and their backups must not pile up.
			u.suspendPruning()
		}
		v.Content, v.Lost = api.PathContent{}, ""
	}
	if v.Left.NodeID == nodeID {
		v.Left = api.LeftPath{}
	}
	v.State, v.Home = api.VolumeReady, nodeID
	v.SetProblem("", nil)
	v.Created, v.Unverified = hasData, false
	if n := l.nodes.get(nodeID); n != nil {
		v.HomeHardware, v.HomeBoot = n.Machine.Hardware, n.Machine.Boot
	}
}

// SetHostHome makes all services of a host path use the directory on one node, at a user's request.
func (l *Locator) SetHostHome(u *Use, nodeID string, f api.VolumeFacts) {
	l.setHostHome(u, nodeID, f.HasData)
	u.Elsewhere = nil
	u.Left = api.LeftPath{}
	u.Awaited = false
	l.updateElsewhere(u)
}

// rejoinedHome returns the node that runs on the machine of a volume's home node under another ID, or "".
func (l *Locator) rejoinedHome(u *Use) string {
	for n := range l.view.Nodes.All() {
		hasLostItsID := l.nodes.hasRejoined(u.Home, n.ID) || !l.nodes.isHomeMachine(u, u.Home)
		if n.ID != u.Home && l.nodes.Up(n.ID) && l.nodes.isHomeMachine(u, n.ID) && hasLostItsID {
			return n.ID
		}
	}
	return ""
}

// followHomeMachine keeps a host path with its machine when the machine joins the cluster again.
func (p *planner) followHomeMachine(u *Use) {
	if p.Nodes.Up(u.Home) {
		p.Locator.setHostHome(u, u.Home, u.Created)
	} else if id := p.Locator.rejoinedHome(u); id != "" && u.Operation == nil {
		u.Edit().Home = id
	}
}

// releaseHostPath lets a task that cannot run on the home node go elsewhere if that loses nothing: the path is empty or
// unwritten, or the user has changed the service's constraints to a node that has files at the path.
func (p *planner) releaseHostPath(u *Use) {
	waiting := slices.IndexFunc(u.Tasks, func(t *api.Task) bool {
		return t.NodeID == "" && !ended(t) && t.StatusReason().Code == api.ReasonNoSuitableNode
	})
	if waiting < 0 || u.Operation != nil || u.Home != u.stored.Home {
		return
	}
	if !p.Nodes.allowsAny(u.writersOrUsers(), u.Home) && p.Nodes.get(u.Home) != nil {
		facts, _ := p.ask("", u.HostPath, checkAgain, "constrained", u.Tasks[waiting].ID)
		if to := p.Locator.nodeWithMostData(u, Reports{u.HostPath: facts}); facts[to].HasData && p.Nodes.allowsAny(u.writersOrUsers(), to) {
			p.Locator.setHostHome(u, to, true)
			return
		}
	}
	// On a node that is up, an empty path is released below, which leaves the choice of the node to the scheduler.
	if !p.Nodes.Up(u.Home) || u.Content.HadFiles {
		from := u.Home
		p.leaveUnwrittenPaths(DataOf(u), u.Tasks[waiting])
		if u.Home != from {
			return
		}
	}
	if !p.Nodes.Up(u.Home) || slices.ContainsFunc(u.Tasks, func(t *api.Task) bool { return t.NodeID != "" && !ended(t) }) {
		return
	}
	facts, _ := p.ask(u.Home, u.HostPath, lookAgain, "release", u.Tasks[waiting].ID)
	if f, answered := p.Nodes.withoutRemoved(facts)[u.Home]; answered && !f.HasData {
		p.Locator.setHostHome(u, "", false)
	}
}

// HostPathsOn returns the host paths on a node that the services of a group use.
func (g Group) HostPathsOn(nodeID string) (paths Group) {
	reached := slices.Clone(g)
	for i := 0; i < len(reached); i++ {
		for _, o := range reached[i].with {
			if o.IsHostPath() && o.Home == nodeID && !slices.Contains(paths, o) {
				paths, reached = append(paths, o), append(reached, o)
			}
		}
	}
	return paths
}

// DescribeLeftPath returns the warning that services leave the files of a host path behind.
func (l *Locator) DescribeLeftPath(u *Use) string {
	return fmt.Sprintf("the files in %s stay on node %s, because shoal does not move or replicate host paths", u.HostPath, l.nodes.Name(u.Home))
}

// WhyNoFailover returns the reason why a host path keeps a group from failing over automatically, or "".
func (g Group) WhyNoFailover() string {
	for _, u := range g.HostPathsOn(g[0].Home) {
		if u.Created && u.Content.Digest == "" {
			return fmt.Sprintf("there is no automatic failover, because its services can write the host path %s, which has no replica: "+
				"use a volume instead, add \":ro\", or list the mount in the service label %s if it is disposable", u.HostPath, api.NoHomeLabel)
		}
	}
	return ""
}

// leaveHostPaths gives the host paths of a group's services the node at which the group has arrived. It returns a text for
// the outcome of the operation.
func (p *planner) leaveHostPaths(g Group, op *api.VolumeOperation) (text string) {
	if op.From == "" || op.From == op.To {
		return ""
	}
	for _, u := range g.HostPathsOn(op.From) {
		text += "; " + p.Locator.DescribeLeftPath(u)
		p.leaveHostPath(u, op.To)
	}
	return text
}
