package volumes

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const (
	// copyLostAfter is how long the node of a volume replica may be down before a new replica is created on
	// another node. It is longer than a reboot takes.
	copyLostAfter = 15 * time.Minute
	// copyRetry is the longest delay after the first failed replication transfer. The delay doubles with each
	// further failure, up to copyRetryMax, because each attempt may have paused the service.
	copyRetry, copyRetryMax = time.Minute, 30 * time.Minute
)

// copies chooses the nodes that store the replicas of a group of volumes, and keeps the replicas up to date.
func (p *planner) copies(g Group) {
	s := g.Settings()
	keep, leaving := p.copyNodes(g, s.Copies-1)
	unusable := func(id string) bool {
		return !p.Nodes.Up(id) || g.CopiedAt(id).IsZero() || g.IsSuperseded(id) || g.hasNoRoomOn(id)
	}
	complete := len(keep) == s.Copies-1 && !slices.ContainsFunc(keep, unusable)
	homeHasData := p.Nodes.Up(g[0].Home) && !slices.ContainsFunc(g, func(u *Use) bool { return u.Lost != "" })
	for _, u := range g {
		for _, id := range keep {
			if _, has := u.CopyOn(id); !has {
				u.Edit().Copies = append(u.Edit().Copies, api.VolumeCopy{NodeID: id})
			}
		}
		// A volume replica is only removed when it is not needed. While the home node is down, the replica
		// may be the last copy of the data.
		for i, c := range u.Copies {
			awaitsConfirmation := c.Frozen && s.Copies > 1
			// A replica without room says why the volume has too few replicas, and delays the next attempt on its node.
			explainsShortage := c.NoRoom && !complete && c.NodeID != u.Home && p.Nodes.availability(c.NodeID) == 1
			spare := c.At.IsZero() && !explainsShortage || c.NodeID == u.Home && u.Lost == "" || complete && homeHasData && !awaitsConfirmation
			// After a move, the old node turns its volumes into replicas one at a time. Wait for all of them
			// before deciding which to keep.
			coming := slices.ContainsFunc(g, func(o *Use) bool { return o.isFormer(c.NodeID) }) && !c.At.IsZero() && s.Copies > 1
			if !c.Unwanted && !slices.Contains(keep, c.NodeID) && spare && !coming {
				u.Edit().Copies[i].Unwanted = true
			}
		}
	}
	if s.HA {
		p.pullImages(g, keep)
	}
	if !homeHasData {
		return
	}
	for _, id := range slices.Concat(keep, leaving) {
		switch {
		case !p.Nodes.Up(id) || slices.ContainsFunc(g, func(u *Use) bool { return !u.mayCopyTo(id) }):
		case g.waitsForRoomOn(id):
			p.dropPartialCopies(g, id)
		default:
			p.refresh(g, id, s)
		}
	}
}

// copyNodes returns the nodes that should have replicas of the group's volumes, and the nodes whose replicas
// should be removed.
func (p *planner) copyNodes(g Group, want int) (keep, leaving []string) {
	var has []string
	for _, u := range g {
		for _, c := range u.Copies {
			if !c.Unwanted && c.NodeID != u.Home && p.Nodes.get(c.NodeID) != nil && !slices.Contains(has, c.NodeID) {
				has = append(has, c.NodeID)
			}
		}
	}
	if want == 0 {
		return nil, has
	}
	slices.SortStableFunc(has, func(a, b string) int { return g.CopiedAt(b).Compare(g.CopiedAt(a)) })
	suitable, lostAfter := p.Nodes.suitable(g), copyLostAfter
	if g.Settings().HA {
		lostAfter = haCopyLostAfter
	}
	for _, id := range has {
		since, down := p.Nodes.downSince(id)
		mayReturn := func() bool {
			return !p.Nodes.get(id).HasLeft() && !g.CopiedAt(id).IsZero() && !p.due(since, lostAfter)
		}
		if len(keep) < want && !g.hasNoRoomOn(id) && (p.Nodes.isRebooting(id) || suitable(p.Nodes.get(id)) && (!down || mayReturn())) {
			keep = append(keep, id)
		}
	}
	if len(keep) < want && !slices.ContainsFunc(g, func(u *Use) bool { return !u.Created || u.justMoved() }) {
		keep = append(keep, p.newCopyNodes(g, keep, want-len(keep))...)
	}
	for _, id := range has { // A replica on a full disk stays in use until another node has room.
		if len(keep) < want && g.hasOutgrown(id) && suitable(p.Nodes.get(id)) {
			keep = append(keep, id)
		}
	}
	return keep, slices.DeleteFunc(has, func(id string) bool { return slices.Contains(keep, id) })
}

// justMoved reports whether the volume has just moved, so that the data on its previous home node is about to
// become a replica.
func (u *Use) justMoved() bool {
	return slices.ContainsFunc(u.Former, func(h api.FormerHome) bool { return h.Moved && u.Fresh })
}

// mayCopyTo reports whether the volume's replica on a node may be written. This requires that no cleanup of
// the volume is pending on that node.
func (u *Use) mayCopyTo(nodeID string) bool {
	c, has := u.CopyOn(nodeID)
	return has && !c.Unwanted && u.Created && !u.isFormer(nodeID)
}

// PermitCopy returns an error unless the sending node may write the volume's replica on the receiving node.
// Only the volume's current home node may do so, not a former home node.
func PermitCopy(v *store.View, p api.CopyPermission, to string) error {
	if vol, ok := v.Volumes.One(store.ByName, p.Volume); ok && vol.Home == p.From && vol.Home != to {
		if c, has := vol.CopyOn(to); has && !c.Unwanted {
			return nil
		}
	}
	return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("node %s is not allowed to copy volume %s to this node", p.From, p.Volume))
}

// CopiedAt returns the point in time that the group's replicas on a node reflect. It returns the zero time
// unless the node has replicas of all the volumes from the same point in time.
func (g Group) CopiedAt(nodeID string) time.Time {
	first, _ := g[0].CopyOn(nodeID)
	for _, u := range g {
		if c, _ := u.CopyOn(nodeID); c.Unwanted || !c.At.Equal(first.At) {
			return time.Time{}
		}
	}
	return first.At
}

// refresh sends the changed data to the group's replicas on a node, if a transfer is due.
func (p *planner) refresh(g Group, nodeID string, s api.VolumeSettings) {
	// The receiver only saves its data in the trash if the home node sends the identity of the new data.
	if g.IsSuperseded(nodeID) && slices.ContainsFunc(g, func(u *Use) bool { return !u.Identified }) {
		return
	}
	last, _ := g[0].CopyOn(nodeID)
	for _, u := range g { // any volume of the group can request a retry by resetting TriedAt
		if c, _ := u.CopyOn(nodeID); c.TriedAt.IsZero() {
			last.TriedAt = time.Time{}
		}
	}
	wait := s.CopyEvery
	homeReadySince := p.Nodes.readySince(g[0].Home)
	switch {
	case p.needsTransferAfterReturn(g, last):
		wait = 0
	case s.HA:
		wait = continuousWait(last)
	case last.Problem != "":
		wait = reconcile.Delay(min(wait, copyRetry), copyRetryMax, last.Failures-1)
	case g.CopiedAt(nodeID).IsZero(), g.IsSuperseded(nodeID):
		wait = 0
	}
	// Without a wait, the clock of the leader that recorded the last transfer must not delay the next one.
	if wait > 0 && !p.due(last.TriedAt, wait) {
		return
	}
	w := work{
		key:          key(append(g.Names(), "copy", g[0].Home, nodeID, stamp(last.TriedAt), stamp(homeReadySince))...),
		nodeID:       g[0].Home,
		routine:      true,
		retryTimeout: shortRetryTimeout,
		job: api.VolumeJob{
			Kind: api.JobSend, Volumes: g.jobVolumes(), To: nodeID, ToAddr: p.Nodes.get(nodeID).Addr,
			Limit: s.CopyLimit, Pause: !s.NoPause, Guarded: true, SkipUnsupported: true,
		},
	}
	if s.HA {
		g.makeContinuous(&w)
	}
	r, done := p.do(w)
	if !done {
		return
	}
	for _, u := range g {
		if r.err == nil {
			u.recordTransfer(nodeID, r)
			u.editCopy(nodeID).HomeReadySince = homeReadySince
		} else {
			u.recordFailedTransfer(nodeID, r)
		}
	}
}

// recordTransfer records that a successful transfer has made the volume's replica on a node a snapshot of the volume.
func (u *Use) recordTransfer(nodeID string, r result) {
	c := u.editCopy(nodeID)
	wasSuperseded := c.Superseded
	*c = api.VolumeCopy{
		NodeID:  nodeID,
		At:      r.at.UTC().Add(-r.Age),
		TriedAt: r.at.UTC(),
		Warning: strings.Join(r.Warnings, "; "),
		OnDisk:  c.OnDisk,
		// A disk on which only some transfers fit must not cancel the replacement each time.
		NoRoom: c.NoRoom && u.isBeingReplaced(nodeID),

		HomeReadySince: c.HomeReadySince,
	}
	if report := r.Replication; report != nil {
		c.Superseded = wasSuperseded && report.Rounds == 0 && !report.InSync // All rounds may have been discarded.
		c.Continuous = true
		c.Lag = report.Lag
		c.Slow = report.Slow
		c.Problem = report.Problem
	}
	u.Bytes = r.Bytes[u.Name]
}

// editCopy returns a modifiable pointer to the record of the volume's replica on a node. It adds a record if
// there is none.
func (u *Use) editCopy(nodeID string) *api.VolumeCopy {
	v := u.Edit()
	i := slices.IndexFunc(v.Copies, func(c api.VolumeCopy) bool { return c.NodeID == nodeID })
	if i < 0 {
		i, v.Copies = len(v.Copies), append(v.Copies, api.VolumeCopy{NodeID: nodeID})
	}
	return &v.Copies[i]
}

// recordFailedTransfer records why a volume's replica on a node was not updated.
func (u *Use) recordFailedTransfer(nodeID string, r result) {
	c := u.editCopy(nodeID)
	c.TriedAt = r.at.UTC()
	c.Problem = r.err.Error()
	if !errdefs.IsUnavailable(r.err) {
		c.Failures++
	}
	if api.ReasonOf(r.err).Code == api.ReasonNoRoomForReplica {
		c.NoRoom = true
	}
}
