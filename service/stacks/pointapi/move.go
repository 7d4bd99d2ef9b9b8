package pointapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// The parts of a point leave a drained node, and follow their volumes. The record lists each node that may have a part,
// so that an interruption leaves nothing behind:
//
//  1. The destination becomes a spare part.
//  2. The drained node sends the part.
//  3. One write swaps the part and the spare part.
//  4. The drained node removes its part, and the record forgets the spare part.

// PermitCall is the call with which a node asks the leader whether another node may send it a part of a restore point.
var PermitCall = rpc.Call[api.PointPermission, rpc.None]{
	Path: "/shoal/volume/point-permit", Who: rpc.Nodes, Where: rpc.Leader, Unreadable: "unreadable request for a restore point",
}

func answerPermit(_ context.Context, c *control.Control, nodeID string, want api.PointPermission) (rpc.None, error) {
	p, exists := c.View().RestorePoints.Get(want.Point)
	if exists && p.State == api.PointComplete && indexOf(p.Volumes, want.Volume, want.From) >= 0 && indexOf(p.Spare, want.Volume, nodeID) >= 0 {
		return rpc.None{}, nil
	}
	return rpc.None{}, errdefs.ErrPermissionDenied.WithMessage(
		fmt.Sprintf("node %s is not allowed to send a restore point of volume %s to this node", want.From, want.Volume))
}

func indexOf(parts []api.PointVolume, volume, nodeID string) int {
	return slices.IndexFunc(parts, func(part api.PointVolume) bool { return part.Name == volume && part.NodeID == nodeID })
}

// partMove is the next step for one part of a point: a transfer between two nodes, or, if to is empty, the removal of a
// spare part from the node from.
type partMove struct{ point, volume, from, to string }

// planMoves returns the steps to take now. Each volume has at most one, for its oldest point that needs a step, because
// the points of a volume share a repository, and nodes remove the first point of a repository when their disk fills.
func planMoves(v *store.View) map[partMove]bool {
	points := slices.SortedFunc(v.RestorePoints.All(), compareAge)
	// A point that fails to move must not hold up the others.
	slices.SortStableFunc(points, func(a, b *api.RestorePoint) int { return min(len(a.MoveProblem), 1) - min(len(b.MoveProblem), 1) })
	moves, isBusy := map[partMove]bool{}, map[string]bool{}
	for _, p := range points {
		for _, m := range movesOf(v, p) {
			if !isBusy[m.volume] {
				moves[m] = true
			}
			isBusy[m.volume] = true
		}
	}
	return moves
}

func movesOf(v *store.View, p *api.RestorePoint) (moves []partMove) {
	if p.State != api.PointComplete || isInUse(v, p) {
		return nil
	}
	for _, part := range p.Volumes {
		n, exists := v.Nodes.Get(part.NodeID)
		if !exists || n.Spec.Availability != swarm.NodeAvailabilityDrain || n.Rebooting {
			continue
		}
		if to, _ := volumes.PointDestination(v, p, part); to != "" {
			moves = append(moves, partMove{point: p.ID, volume: part.Name, from: part.NodeID, to: to})
		}
	}
	for _, spare := range p.Spare {
		_, isMember := v.Nodes.Get(spare.NodeID)
		isDestination := slices.ContainsFunc(moves, func(m partMove) bool { return m.volume == spare.Name && m.to == spare.NodeID })
		if !isDestination && (!isMember || isUp(v, spare.NodeID)) {
			moves = append(moves, partMove{point: p.ID, volume: spare.Name, from: spare.NodeID})
		}
	}
	return moves
}

// RunMoves moves the points of drained nodes while this manager is the leader.
func RunMoves(ctx context.Context, c *control.Control) error {
	if err := awaitView(ctx, c, func(v *store.View) bool { return v.RestorePoints.Len() > 0 }); err != nil {
		return err
	}
	var workers reconcile.Workers[partMove]
	defer workers.Wait()
	return c.Store.RunOnChange(ctx, func() time.Duration {
		moves := planMoves(c.View())
		workers.Retain(func(m partMove) bool { return moves[m] })
		for m := range moves {
			workers.Start(ctx, m, func(ctx context.Context) { m.repeat(ctx, c) })
		}
		return 0
	}, api.KindRestorePoint, api.KindDeployment, api.KindNode, api.KindVolume)
}

// repeat takes the step until it has succeeded, or is no longer planned.
func (m partMove) repeat(ctx context.Context, c *control.Control) {
	step := m.transfer
	if m.to == "" {
		step = m.removeSpare
	}
	backoff := reconcile.Backoff{Min: time.Second, Max: time.Minute}
	for range backoff.Attempts(ctx) {
		err := step(ctx, c)
		if err == nil || errors.Is(err, errRemoved) || ctx.Err() != nil {
			return
		}
		if m.to != "" {
			err = errors.Join(err, m.noteProblem(ctx, c, err.Error()))
		}
		c.Log.Warn("cannot move a restore point", zap.String("volume", m.volume), zap.String("node", m.from), zap.Error(err))
	}
}

func (m partMove) noteProblem(ctx context.Context, c *control.Control, problem string) error {
	if p, exists := c.View().RestorePoints.Get(m.point); !exists || p.MoveProblem == problem {
		return nil
	}
	return edit(ctx, c, m.point, func(p *api.RestorePoint) { p.MoveProblem = problem })
}

func (m partMove) job(kind api.JobKind) api.VolumeJob {
	return api.VolumeJob{Kind: kind, Point: m.point, Volumes: []api.JobVolume{{Name: m.volume}}}
}

var errChanged = errors.New("the restore point has changed during its move")

func (m partMove) transfer(ctx context.Context, c *control.Control) error {
	destination, exists := c.View().Nodes.Get(m.to)
	if !exists {
		return errChanged
	}
	err := edit(ctx, c, m.point, func(p *api.RestorePoint) {
		if indexOf(p.Volumes, m.volume, m.from) >= 0 && indexOf(p.Spare, m.volume, m.to) < 0 {
			p.Spare = append(slices.Clone(p.Spare), api.PointVolume{Name: m.volume, NodeID: m.to})
		}
	})
	if err != nil {
		return err
	}
	job := m.job(api.JobSendPoint)
	job.To = m.to
	job.ToAddr = destination.Addr
	r, err := runJob(ctx, c, m.from, job)
	if err != nil {
		return err
	}
	if len(r.Points) == 0 { // The node has removed the point because its disk was full.
		return m.dropLostPoint(ctx, c)
	}
	isSwapped := false
	err = edit(ctx, c, m.point, func(p *api.RestorePoint) { isSwapped = m.swap(p, r.Points[0].Snapshot) })
	if err == nil && !isSwapped {
		return errChanged
	}
	return err
}

// dropLostPoint removes a point whose part is missing on its node, unless the part has moved meanwhile.
func (m partMove) dropLostPoint(ctx context.Context, c *control.Control) error {
	return edit(ctx, c, m.point, func(p *api.RestorePoint) {
		if indexOf(p.Volumes, m.volume, m.from) >= 0 {
			p.State = api.PointRemoving
		}
	})
}

// swap makes the destination's backup the point's part, and reports whether that was possible. A rollback that has
// begun meanwhile keeps reading the part on the drained node.
func (m partMove) swap(p *api.RestorePoint, snapshotID string) bool {
	part, spare := indexOf(p.Volumes, m.volume, m.from), indexOf(p.Spare, m.volume, m.to)
	if part < 0 || spare < 0 || p.ReadBy != "" {
		return false
	}
	p.Volumes = slices.Clone(p.Volumes)
	p.Spare = slices.Clone(p.Spare)
	p.Volumes[part].NodeID = m.to
	p.Volumes[part].Snapshot = snapshotID
	p.Spare[spare].NodeID = m.from
	p.MoveProblem = ""
	return true
}

func (m partMove) removeSpare(ctx context.Context, c *control.Control) error {
	if _, isMember := c.View().Nodes.Get(m.from); isMember {
		if _, err := runJob(ctx, c, m.from, m.job(api.JobRemovePoint)); err != nil {
			return err
		}
	}
	return edit(ctx, c, m.point, func(p *api.RestorePoint) {
		if i := indexOf(p.Spare, m.volume, m.from); i >= 0 {
			p.Spare = slices.Delete(slices.Clone(p.Spare), i, i+1)
		}
	})
}

// withSpareParts returns a copy of a point that lists all parts which its removal has to remove.
func withSpareParts(p *api.RestorePoint) *api.RestorePoint {
	all := *p
	all.Volumes = slices.Concat(p.Volumes, p.Spare)
	return &all
}
