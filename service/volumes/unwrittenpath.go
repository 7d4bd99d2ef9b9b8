package volumes

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// Many writable mounts are never written, such as a configuration file without ":ro". Services lose nothing if they leave
// such a host path for a node that has the same content. A lost node cannot be asked, so the record has the digest of the
// content, and the home node reports a change at once.

const (
	// leaveAfter is how long services wait for a node that is down. Their containers may still run there, and write.
	leaveAfter = 20 * time.Second
	// maxUnwatched is how long a digest stays valid while the home node's containers run without its daemon.
	maxUnwatched = time.Minute
)

// recordContent stores the digest that the home node has reported, if another node has the same content.
func (p *planner) recordContent(u *Use, home api.VolumeFacts) {
	if home.HasData && !u.Content.HadFiles {
		u.Edit().Content.HadFiles = true
	}
	isEmptied := u.Content.HadFiles && !home.HasData                        // A queue is empty most of the time, but it is written.
	hasChanged := u.Content.Digest != "" && u.Content.Digest != home.Digest // watchContent records the write.
	if hasChanged || home.Digest == "" || !home.Exists || isEmptied {
		return
	}
	if home.Digest == u.Left.Digest { // The other node with this content may still be down.
		u.Edit().Content.Digest = home.Digest
		return
	}
	facts, _ := p.ask("", u.HostPath, lookAgain, "compare", u.versionKey(), home.Digest, strconv.Itoa(len(p.inventories.answered)))
	if u.differsAtReplicas(facts, home.Digest) {
		u.Edit().Content.Digest = "" // WhyNoFailover now names the path.
		return
	}
	for id, f := range facts {
		if id != u.Home && u.findsContent(f, home.Digest) && facts[u.Home].Digest == home.Digest {
			u.Edit().Content.Digest = home.Digest
		}
	}
}

// differsAtReplicas reports whether the group has volume replicas, and all their nodes have reported other content.
func (u *Use) differsAtReplicas(facts map[string]api.VolumeFacts, digest string) bool {
	var replicas []api.VolumeCopy
	for _, o := range DataOf(u) {
		replicas = append(replicas, o.Copies...)
	}
	mayMatch := func(c api.VolumeCopy) bool {
		f, answered := facts[c.NodeID]
		return !answered || u.findsContent(f, digest)
	}
	return len(replicas) > 0 && !slices.ContainsFunc(replicas, mayMatch)
}

// watchContent removes the digest from the record when the content changes, or may have changed unnoticed.
func (p *planner) watchContent(u *Use) {
	since, down := p.Nodes.downSince(u.Home)
	switch home := p.Nodes.get(u.Home); {
	case u.Content.Digest == "":
	case len(u.Users) == 0, down && home != nil && (home.HostUp || home.ServesWithoutEngine()) && p.due(since, maxUnwatched):
		u.Edit().Content.Digest = ""
	case p.Nodes.Up(u.Home):
		r, done := p.do(work{
			key:          key("watch", u.ID, u.Home, u.Content.Digest),
			nodeID:       u.Home,
			job:          api.VolumeJob{Kind: api.JobWatchPath, Volumes: Group{u}.jobVolumes(), Version: u.Content.Digest},
			retryTimeout: shortRetryTimeout,
			again:        askAgain,
		})
		if done && r.err == nil {
			u.Edit().Content = api.PathContent{HadFiles: true}
		}
	}
}

// findsContent reports whether tasks would find the content with a digest on the node that has reported f.
func (u *Use) findsContent(f api.VolumeFacts, digest string) bool {
	return digest != "" && f.Digest == digest && (f.Exists || u.isCreatedByMounts())
}

// isCreatedByMounts reports whether the services can start on a node where the host path does not exist.
func (u *Use) isCreatedByMounts() bool {
	needsSource := func(m mount.Mount) bool {
		creates := m.BindOptions != nil && m.BindOptions.CreateMountpoint
		return m.Type == mount.TypeBind && !creates && api.PathContains(u.HostPath, m.Source)
	}
	_, isNamed := u.namedMount()
	return !isNamed && !slices.ContainsFunc(u.Users, func(svc *api.Service) bool {
		return slices.ContainsFunc(svc.Spec.TaskTemplate.ContainerSpec.Mounts, needsSource)
	})
}

// confirmHostPaths reports whether the target of a failover has the content of the group's host paths.
func (p *planner) confirmHostPaths(g Group, to string) bool {
	for _, u := range g.HostPathsOn(g[0].Home) {
		if !u.Created {
			continue
		}
		facts, _ := p.ask(to, u.HostPath, checkAgain, "failover", u.versionKey())
		f := facts[to]
		if f.Digest == "" { // The node or its disk may only be slow.
			return false
		}
		if !u.findsContent(f, u.Content.Digest) {
			u.Edit().Content.Digest = "" // WhyNoFailover now names the path.
			return false
		}
	}
	return true
}

// leaveUnwrittenPaths finds another node for a waiting task whose group has no other data than unwritten host paths.
func (p *planner) leaveUnwrittenPaths(g Group, waiting *api.Task) {
	home := g[0].Home
	if !g.isUnwritten() || !p.mayLeaveHome(g) {
		return
	}
	matches := map[string]int{} // the number of paths with the same content, by node ID
	for _, u := range g {
		facts, _ := p.ask("", u.HostPath, checkAgain, "leave", waiting.ID)
		for id, f := range facts {
			if u.findsContent(f, u.Content.Digest) {
				matches[id]++
			}
		}
	}
	if p.Nodes.Up(home) && matches[home] < len(g) {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(matches)) {
		isRefused := func(svc *api.Service) bool { return orchestrator.RefusalAt(p.view, svc)(id) != "" }
		if id != home && matches[id] == len(g) && !slices.ContainsFunc(g.Users(), isRefused) {
			for _, u := range g {
				p.leaveHostPath(u, id)
			}
			return
		}
	}
}

// isUnwritten reports whether a group consists of idle host paths whose content is known.
func (g Group) isUnwritten() bool {
	isBusy := func(u *Use) bool { return u.Operation != nil }
	return !slices.ContainsFunc(g, func(u *Use) bool {
		// A volume that is arriving at another node has left the group, but the path still has to follow it.
		return u.Content.Digest == "" || isBusy(u) || slices.ContainsFunc(u.with, isBusy)
	})
}

// mayLeaveHome reports whether the group's tasks on its home node have exited, or count as lost without a write.
func (p *planner) mayLeaveHome(g Group) bool {
	home := g[0].Home
	since, down := p.Nodes.downSince(home)
	if !down {
		return p.Nodes.Up(home) && !slices.ContainsFunc(g.tasks(), func(t *api.Task) bool { return t.NodeID == home && !ended(t) })
	}
	// An empty directory is mounted to be written. Redis, for example, first saves when its host shuts down.
	// Swarm services wait only for what they have written.
	inProject := slices.ContainsFunc(g.Users(), func(svc *api.Service) bool { return api.HasProjectHostPaths(&svc.Spec) })
	if inProject && slices.ContainsFunc(g, func(u *Use) bool { return !u.Content.HadFiles }) {
		return false
	}
	n := p.Nodes.get(home)
	return (n == nil || !n.HostUp) && p.Failover.stayingTask(g) == nil && p.due(since, leaveAfter) && p.due(p.leading, leaveAfter)
}

// leaveHostPath gives a host path another home node, and remembers what content was assumed on a node that is down.
func (s *Survey) leaveHostPath(u *Use, to string) {
	if u.Content.Digest != "" && !s.Nodes.Up(u.Home) {
		u.Edit().Left = api.LeftPath{NodeID: u.Home, Digest: u.Content.Digest}
	}
	s.Locator.setHostHome(u, to, false)
}

// checkLeftPath looks for files that containers wrote while their node was cut off. The services return to these files
// if they have no other data. Otherwise a user has to merge the files.
func (p *planner) checkLeftPath(u *Use) {
	left := u.Left
	if !p.Nodes.Up(left.NodeID) || slices.ContainsFunc(u.Tasks, func(t *api.Task) bool { return atWork(t, left.NodeID) }) {
		return
	}
	again := checkAgain
	if left.Written {
		again = lookAgain
	}
	facts, _ := p.ask(left.NodeID, u.HostPath, again, "left", u.versionKey())
	f, answered := facts[left.NodeID]
	switch g := DataOf(u); {
	case !answered || f.Lost != "":
	case f.Digest == left.Digest || !f.HasData || u.findsContent(f, u.Content.Digest):
		u.Edit().Left = api.LeftPath{}
	case u.Content.Digest == left.Digest && g.isUnwritten() && p.Nodes.availability(left.NodeID) > 0 && p.Nodes.suitable(g)(p.Nodes.get(left.NodeID)):
		for _, o := range g {
			// The tasks still run, and may write when they stop.
			o.Edit().Left = api.LeftPath{NodeID: o.Home, Digest: o.Content.Digest}
			p.Locator.setHostHome(o, left.NodeID, true)
		}
	default:
		u.Edit().Left.Written = true
	}
}
