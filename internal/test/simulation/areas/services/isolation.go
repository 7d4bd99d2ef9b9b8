package services

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// isolationTime is a little less than the 15 seconds for which a leader that reaches no other host declares no node down.
const isolationTime = 12 * time.Second

// isolation is an outage of the leader's own link that began in a healthy cluster with at least two other nodes.
type isolation struct {
	leader *world.Host // nil if there is no such outage
	began  time.Time
	nodes  []*world.Host // the other working nodes when it began
	// calmSince is the time since which no fault has held.
	calmSince time.Time
}

// observe must be called several times a second.
func (i *isolation) observe(r *play.Run) {
	leader := r.Leader()
	switch {
	case !isIsolated(r, leader):
		i.leader = nil
	case i.leader == nil && time.Since(i.calmSince) > 3*time.Second:
		i.nodes = slices.DeleteFunc(r.Hosts(), func(h *world.Host) bool { return h == leader || !isWorkingNode(r, h) })
		if len(i.nodes) >= 2 && len(i.nodes) == r.State().Nodes.Len()-1 {
			i.leader, i.began = leader, time.Now()
		}
	}
	if r.Facts.Holds(play.Fact{Kind: play.Fault}) {
		i.calmSince = time.Now()
	}
}

func isIsolated(r *play.Run, leader *world.Host) bool {
	isReached := func(h *world.Host) bool { return h != leader && (!h.IsOn() || r.Net.Reaches(leader.Name, h.Name)) }
	return leader != nil && leader.IsOn() && !slices.ContainsFunc(r.Hosts(), isReached)
}

// check requires that a short outage of the leader's own link gives no task a replacement.
func (i *isolation) check(r *play.Run) {
	if i.leader == nil || time.Since(i.began) > isolationTime || !isIsolated(r, i.leader) {
		return
	}
	for _, h := range i.nodes {
		if n := h.Node(); n != nil && n.Status.State == swarm.NodeStateDown {
			r.Violationf("serving", "%s gave up the tasks of %s after its own link had failed for only %s", i.leader.Name, h.Name, time.Since(i.began))
			i.leader = nil
			return
		}
	}
}
