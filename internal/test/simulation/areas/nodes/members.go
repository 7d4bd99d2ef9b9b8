package nodes

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// member is what the operator intends to do with a host.
type member struct {
	// role is the intended role. It is "" after a change of the role with an unknown result.
	role swarm.NodeRole
	// roleChanges counts the commands that change the role, so that a command notices an overlapping one.
	roleChanges int
	// mustJoin is true until the host has joined the cluster.
	mustJoin bool
	// staleID is the node ID that the host must give up before it joins.
	staleID string
	// endRetirement ends the host's Retired fact. It is nil while the host is expected to work.
	endRetirement func()
	// staysLocked is true while the operator does not unlock the host.
	staysLocked bool
}

// edit calls a function with the member of a host, under the area's lock.
func (a *area) edit(h *world.Host, change func(*member)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.members[h] == nil {
		a.members[h] = &member{}
	}
	change(a.members[h])
}

// member returns a copy of the member of a host.
func (a *area) member(h *world.Host) (copied member) {
	a.edit(h, func(m *member) { copied = *m })
	return copied
}

// retire declares that a host is no longer a working node.
func (a *area) retire(r *play.Run, h *world.Host) {
	a.edit(h, func(m *member) {
		m.mustJoin = false
		if m.endRetirement == nil {
			m.endRetirement = r.Facts.Begin(play.Fact{Kind: play.Retired, Host: h.Name})
		}
	})
}

// reinstate declares that a host is a working node.
func (a *area) reinstate(h *world.Host) {
	h.SetOutsider(false)
	a.edit(h, func(m *member) {
		if m.endRetirement != nil {
			m.endRetirement()
		}
		m.endRetirement, m.mustJoin, m.staleID = nil, false, ""
	})
}

// isWorking reports whether a host is expected to be a working node.
func (a *area) isWorking(h *world.Host) bool {
	m := a.member(h)
	return m.endRetirement == nil && !m.mustJoin && h.NodeID() != ""
}

func (a *area) workingHosts(r *play.Run) []*world.Host {
	return slices.DeleteFunc(r.Hosts(), func(h *world.Host) bool { return !a.isWorking(h) })
}

// leader returns the host that leads. Unlike Run.Leader, it notices an election after which nothing was committed.
func leader(r *play.Run) *world.Host {
	found := r.Leader()
	for _, h := range r.Hosts() {
		if raft := h.Raft(); raft.State == "Leader" && !h.IsOutsider() && (found.Raft().State != "Leader" || raft.Term > found.Raft().Term) {
			found = h
		}
	}
	return found
}

// pick returns the working host that a story means by a word, and its node.
func (a *area) pick(r *play.Run, word string) (*world.Host, *api.Node, bool) {
	h := r.Pick(word)
	if word == "leader" {
		h = leader(r)
	}
	if h == nil || !a.isWorking(h) {
		return nil, nil, false
	}
	n, exists := nodeOf(r, h)
	return h, n, exists
}

// pickSpare is like pick, but returns another host if the cluster would have no quorum without the one that the word means.
func (a *area) pickSpare(r *play.Run, word string) (*world.Host, *api.Node, bool) {
	for _, word := range []string{word, "worker"} {
		if h, n, ok := a.pick(r, word); ok && a.isSpare(r, h, n) {
			return h, n, true
		}
	}
	return nil, nil, false
}

// isSpare reports whether the managers keep their quorum if a host is lost for good.
func (a *area) isSpare(r *play.Run, h *world.Host, n *api.Node) bool {
	if !isManager(n) && a.member(h).role == swarm.NodeRoleWorker {
		return true
	}
	managers, isStable := a.awaitManagers(r)
	return isStable && (len(managers) >= 3 || !slices.Contains(managers, h))
}

// awaitManagers waits briefly until all managers are working hosts that vote in raft, and returns those hosts.
func (a *area) awaitManagers(r *play.Run) (managers []*world.Host, isStable bool) {
	isStable = world.Until(5*time.Second, func() bool {
		managers = slices.DeleteFunc(a.workingHosts(r), func(h *world.Host) bool {
			n, exists := nodeOf(r, h)
			return !exists || !isManager(n)
		})
		return checkRaft(r) == nil && len(managers) == len(leader(r).Raft().Servers) && !slices.ContainsFunc(managers, isNoVoter)
	})
	return managers, isStable
}

// isNoVoter reports whether a host does not know that it votes in raft.
func isNoVoter(h *world.Host) bool {
	return !slices.Contains(h.Raft().Servers, cluster.Server{NodeID: h.NodeID(), Voter: true})
}

// nodeOf returns the node whose identity is in a host's data directory.
func nodeOf(r *play.Run, h *world.Host) (*api.Node, bool) { return r.State().Nodes.Get(h.NodeID()) }

func isManager(n *api.Node) bool {
	return n.Role == swarm.NodeRoleManager || n.Spec.Role == swarm.NodeRoleManager
}

// isReady reports whether the cluster has a host as a ready node.
func isReady(r *play.Run, h *world.Host) bool {
	n, exists := nodeOf(r, h)
	return exists && n.Status.State == swarm.NodeStateReady && n.Description.Hostname == h.Name
}
