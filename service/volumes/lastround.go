package volumes

import (
	"fmt"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// When its engine or its host stops in order, a home node sends the last writes to the volume replicas in a last round.
// The node starts that round itself.

// standBy keeps a job open on the home node for each complete volume replica of a group. The job tells the node where to
// send the last writes, also after a restart of its daemon between two transfers.
func (p *planner) standBy(g Group) {
	home := p.Nodes.get(g[0].Home)
	op := g[0].Operation
	dataIsSwitching := op != nil && (op.Phase == api.PhaseStopping || op.Phase == api.PhaseArriving)
	if len(g[0].Copies) == 0 || dataIsSwitching || !g.isLocated() || !p.Nodes.Up(g[0].Home) || !home.Supports(api.Version07) {
		return
	}
	for _, c := range g[0].Copies {
		if c.NodeID == home.ID || !p.Nodes.Up(c.NodeID) || g.CopiedAt(c.NodeID).IsZero() || !g.mayReplicateTo(c.NodeID) {
			continue
		}
		job := api.VolumeJob{
			Kind: api.JobStandBy, Volumes: g.jobVolumes(), To: c.NodeID, ToAddr: p.Nodes.get(c.NodeID).Addr,
			Limit: g.Settings().CopyLimit, Guarded: true, SkipUnsupported: true,
		}
		// The key has the whole job, so that the node learns of each change.
		p.do(work{key: fmt.Sprint("stand by ", home.ID, describeJob(job)), nodeID: home.ID, job: job, retryTimeout: longRetryTimeout, again: checkAgain})
	}
}

func describeJob(job api.VolumeJob) string {
	parts := []string{job.To, job.ToAddr, fmt.Sprint(job.Limit)}
	for _, v := range job.Volumes {
		parts = append(parts, v.Name, v.Data.ID, fmt.Sprint(v.Labels))
	}
	return key(parts...)
}

func (g Group) mayReplicateTo(nodeID string) bool {
	for _, u := range g {
		if !u.mayCopyTo(nodeID) || u.Lost != "" || u.Unverified || len(u.Conflict) > 0 {
			return false
		}
	}
	return true
}

// hasLastRoundEnded reports whether a failover to a node need not wait for the home node's last writes. It waits only
// for a daemon that has reported that its engine is down, and only while that daemon is connected.
func (p *planner) hasLastRoundEnded(g Group, to string) bool {
	home := p.Nodes.get(g[0].Home)
	if !home.Supports(api.Version07) || !home.NoEngine {
		return true
	}
	_, done := p.do(work{
		key:    key(append(g.Names(), "last round", home.ID, to, stamp(home.DownSince))...),
		nodeID: home.ID,
		job:    api.VolumeJob{Kind: api.JobAwaitLastRound, Volumes: g.jobVolumes(), To: to},
	})
	return done
}
