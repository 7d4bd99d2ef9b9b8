package volumes

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// A highly available volume leaves a node that is drained or about to reboot with an ordinary move, which loses nothing.
// The orchestrator keeps its tasks running until the move stops them, unless the volume is marked as stranded.

// evacuateAgain is the delay before the next attempt after a move has failed.
const evacuateAgain = time.Minute

// evacuate begins to move a highly available group if its home node is being emptied, and reports whether it did.
func (p *planner) evacuate(g Group) bool {
	if !p.mustEvacuate(g) {
		g.setStranded("")
		if g.FailedMove() == nil { // A failed move cancels a reboot, and the next reboot should try another node.
			g.setTriedTargets(nil)
		}
		return false
	}
	if slices.ContainsFunc(g, func(u *Use) bool { return u.Operation != nil }) {
		return false // A backup finishes first.
	}
	to, why, isKnown := p.evacuationTarget(g)
	if !isKnown {
		return false
	}
	if failed := g.FailedMove(); why == "" && failed != nil && !p.due(failed.At, evacuateAgain) {
		why = failed.Text
	}
	g.setStranded(why)
	if why != "" || !p.confirmHostPaths(g, to) {
		return false
	}
	others := slices.DeleteFunc(slices.Clone(g[0].TriedTargets), func(id string) bool { return id == to })
	g.setTriedTargets(append(others, to))
	g.Begin(api.VolumeOperation{ID: p.newID(), Kind: api.OperationMove, From: g[0].Home, To: to, Limit: g.Settings().CopyLimit}, p.now)
	return true
}

// mustEvacuate reports whether a group has to leave its home node for a drain or a planned reboot.
func (s *Survey) mustEvacuate(g Group) bool {
	home := s.Nodes.get(g[0].Home)
	isEmptied := s.Nodes.Up(g[0].Home) && (home.Rebooting || home.Spec.Availability == swarm.NodeAvailabilityDrain)
	return isEmptied && g.MovesAutomatically()
}

// MovesAutomatically reports whether a drain or a planned reboot of the home node moves the group.
func (g Group) MovesAutomatically() bool {
	return slices.ContainsFunc(g, func(u *Use) bool { return api.IsHA(u.Labels) && u.Created && len(u.Users) > 0 })
}

// CanEvacuate reports whether a group moves automatically, and has a node to move to.
func (pl *Placer) CanEvacuate(g Group) bool {
	if !g.MovesAutomatically() || !pl.nodes.Up(g[0].Home) {
		return false
	}
	to, _ := pl.EvacuationTarget(g)
	return to != ""
}

// FailedMove returns the outcome of the group's last operation if that was a move and has failed, and otherwise nil.
func (g Group) FailedMove() *api.VolumeOutcome {
	if o := g[0].Outcome; o != nil && o.Failed && o.Kind == api.OperationMove {
		return o
	}
	return nil
}

// EvacuationTarget returns the node to which a group would move automatically, or the reason why it cannot move.
func (pl *Placer) EvacuationTarget(g Group) (nodeID, why string) {
	isUncertain := func(u *Use) bool { return !u.Created || u.Lost != "" || u.Unverified || pl.nodes.IsHung(u) }
	if !g.isLocated() || slices.ContainsFunc(g, isUncertain) {
		return "", "the data of its services is not ready"
	}
	if why := g.WhyNoFailover(); why != "" {
		return "", why
	}
	// Nodes that have not been tried come first, and then the node whose attempt is the oldest.
	candidates, tried := pl.Candidates(g), g[0].TriedTargets
	slices.SortStableFunc(candidates, func(a, b *api.Node) int { return cmp.Compare(slices.Index(tried, a.ID), slices.Index(tried, b.ID)) })
	return pl.firstPossibleHome(g, candidates)
}

// NextHome returns the best other node on which the group's services can run, or the reason why there is none.
func (pl *Placer) NextHome(g Group) (nodeID, why string) {
	return pl.firstPossibleHome(g, pl.Candidates(g))
}

func (pl *Placer) firstPossibleHome(g Group, candidates []*api.Node) (nodeID, why string) {
	refusal := pl.Refusals(g)
	for _, n := range candidates {
		refused := refusal(n.ID)
		if full := pl.room.Refusal(n.ID); refused == "" && full != "" {
			why = cmp.Or(why, full)
			continue
		}
		if refused == "" {
			return n.ID, ""
		}
		why = cmp.Or(why, fmt.Sprintf("on node %s, for example, %s", pl.nodes.Name(n.ID), refused))
	}
	return "", cmp.Or(why, "no other node is ready and active")
}

// Refusals returns a function that explains why a service that uses the group's volumes cannot run on a node.
// The function returns "" if all these services can run there.
func (pl *Placer) Refusals(g Group) func(nodeID string) string {
	return pl.refusals(g, orchestrator.RefusalAt)
}

// RecoveryRefusals is like Refusals for a restore or a failover, which may put two members of an anti-affinity group on
// one node. The cluster may have no other node left.
func (pl *Placer) RecoveryRefusals(g Group) func(nodeID string) string {
	return pl.refusals(g, orchestrator.RefusalAtHome)
}

func (pl *Placer) refusals(g Group, refusalAt func(*store.View, *api.Service) func(string) string) func(nodeID string) string {
	users := g.Users()
	asks := make([]func(string) string, len(users))
	for i, svc := range users {
		asks[i] = refusalAt(pl.view, svc)
	}
	return func(nodeID string) string {
		for i, ask := range asks {
			if why := ask(nodeID); why != "" {
				return fmt.Sprintf("service %s cannot run: %s", users[i].Spec.Name, why)
			}
		}
		return ""
	}
}

func (g Group) setStranded(why string) {
	for _, u := range g {
		if u.Stranded != why {
			u.Edit().Stranded = why
		}
	}
}

func (g Group) setTriedTargets(nodeIDs []string) {
	for _, u := range g {
		if !slices.Equal(u.TriedTargets, nodeIDs) {
			u.Edit().TriedTargets = nodeIDs
		}
	}
}
