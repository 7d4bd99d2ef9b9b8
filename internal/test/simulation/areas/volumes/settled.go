package volumes

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
)

// transferTime is the longest time that a transfer of a simulated volume takes, including its bandwidth limit.
const transferTime = 15 * time.Second

// settled requires that no operation is stuck, that no volume waits for a decision, and that volume replicas are up to date.
func (a *area) settled(r *play.Run) error {
	view := r.State()
	a.mu.Lock()
	defer a.mu.Unlock()
	var problems []error
	for v := range view.Volumes.All() {
		err := stateProblem(view, v)
		if err == nil {
			err = a.replicaProblem(r, view, v)
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("volume %s: %w", v.Name, err))
		}
	}
	return errors.Join(problems...)
}

func stateProblem(view *store.View, v *api.Volume) error {
	switch op := v.Operation; {
	case op != nil && (!op.Scheduled || time.Since(op.Since) > transferTime):
		return fmt.Errorf("its %s is still in the phase %s %s", op.Kind, op.Phase, v.Problem)
	case v.State == api.VolumeLocating || v.State == api.VolumeRemoving:
		return fmt.Errorf("its state is %s %s", v.State, v.Problem)
	case v.Lost != "":
		return errors.New("its home has lost the data: " + v.Lost)
	case v.Home != "" && !isReady(view, v.Home):
		return errors.New("its home node is not ready")
	case v.Unverified:
		return errors.New("its record is not verified")
	}
	for _, former := range v.Former {
		if former.Aside == "" && !v.Fresh && isReady(view, former.NodeID) && !isMountedGlobally(view, v) {
			return errors.New("a former home node has not put its data away")
		}
	}
	return nil
}

// isMountedGlobally reports whether a global service mounts a volume, which keeps nodes from renaming their data.
func isMountedGlobally(view *store.View, v *api.Volume) bool {
	return slices.ContainsFunc(slices.Collect(view.Services.By(store.ByVolume, v.Name)), func(s *api.Service) bool { return api.Global(s.Spec.Mode) })
}

func (a *area) replicaProblem(r *play.Run, view *store.View, v *api.Volume) error {
	settings, l := v.Settings(), a.ledger(v.Name)
	if settings.Copies == 1 || !v.Created || len(v.Services) == 0 || isMountedGlobally(view, v) {
		return nil
	}
	replicas := 0
	for _, c := range v.Copies {
		h := r.HostOfNode(c.NodeID)
		if c.Unwanted || h == nil {
			continue
		}
		replicas++
		// After several failures, the next transfer can be up to half an hour away.
		isInBackoff := c.Failures > 2 && c.TriedAt.Before(a.storyEnded)
		// Shoal may find a destroyed replica only at the next transfer.
		isUndetected := l.damage.happenedSince(c.TriedAt)
		due := time.Now().Add(-settings.CopyEvery - transferTime)
		switch {
		case isInBackoff || !isReady(view, c.NodeID):
		case c.Problem != "" || c.At.IsZero():
			return fmt.Errorf("the replica on %s is not complete %s", h.Name, c.Problem)
		case !isUndetected && l.replacedAt.Before(due) && l.host == r.HostOfNode(v.Home) && !l.lossAccepted(r):
			if lost := missing(missing(l.writtenBefore(due), l.damage.rescued), recordsIn(replicaDir(h, v.Name))); len(lost) > 0 {
				return fmt.Errorf("the replica on %s does not have %s", h.Name, describe(lost))
			}
		}
	}
	if wanted := min(settings.Copies-1, otherActiveNodes(view, v)); replicas < wanted && !v.Fresh {
		return fmt.Errorf("it has %d replicas instead of %d", replicas, wanted)
	}
	return nil
}

// otherActiveNodes counts the nodes that could get a replica of a volume.
func otherActiveNodes(view *store.View, v *api.Volume) (count int) {
	for n := range view.Nodes.All() {
		if n.ID != v.Home && isReady(view, n.ID) && n.Spec.Availability == swarm.NodeAvailabilityActive {
			count++
		}
	}
	return count
}
