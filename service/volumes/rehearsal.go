package volumes

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Rehearsal runs the plans for the volumes of a lost node on a fork of the store. It contacts no node. The other nodes are
// assumed to have the volume replicas that the records list, and to promote them at once.
type Rehearsal struct {
	controller *Controller
	loss       NodeLoss
	affected   map[string]bool // the names of the volumes that are planned
	results    map[string]result
}

// NodeLoss is the event that a Rehearsal plays.
type NodeLoss struct {
	NodeID string
	At     time.Time
	// Leading is when the leader that handles the loss was elected.
	Leading time.Time
	// HostPaths has what the nodes have reported about the host paths that are not written.
	HostPaths api.VolumeAnswers
}

// NewRehearsal returns a Rehearsal for a fork of the store.
func NewRehearsal(fork *store.Store, loss NodeLoss) *Rehearsal {
	r := &Rehearsal{controller: New(fork, nil, zap.NewNop()), loss: loss, affected: map[string]bool{}, results: map[string]result{}}
	for vol := range fork.View().Volumes.All() {
		if vol.Home == loss.NodeID || vol.Operation != nil && vol.Operation.To == loss.NodeID {
			r.affected[vol.Name] = true
		}
	}
	return r
}

// Round makes and stores one plan. It returns when to plan again if nothing changes, or the zero time.
func (r *Rehearsal) Round(ctx context.Context, now time.Time) (wake time.Time, err error) {
	if len(r.affected) == 0 {
		return time.Time{}, nil
	}
	survey := NewSurvey(r.controller.store.View())
	survey.Volumes = slices.DeleteFunc(slices.Clone(survey.Volumes), func(u *Use) bool { return !r.affected[u.Name] })
	p := planSurvey(survey, r.results, now, r.loss.Leading, api.NewID)
	wake = p.wake
	for _, w := range p.work {
		if _, isDone := r.results[w.key]; isDone {
			continue
		}
		// All other work never ends, because no service waits for it.
		if facts := r.answer(survey, w.about); len(facts) > 0 || w.job.Kind == api.JobActivate {
			r.results[w.key] = result{facts: facts, at: now}
			wake = now
		}
	}
	return wake, r.controller.commit(ctx, p)
}

// answer returns what the remaining nodes would say about data whose home is the lost node.
func (r *Rehearsal) answer(s *Survey, about string) map[string]api.VolumeFacts {
	if about == "" {
		return nil
	}
	i := slices.IndexFunc(s.Volumes, func(u *Use) bool { return u.InspectName() == about && u.Home == r.loss.NodeID })
	if i < 0 {
		return nil
	}
	u, facts := s.Volumes[i], map[string]api.VolumeFacts{}
	if u.IsHostPath() {
		facts = r.loss.HostPaths.Of(about)
	}
	for _, c := range u.Copies {
		if s.Nodes.Up(c.NodeID) && !c.At.IsZero() {
			replica := &api.ReplicaFacts{Complete: true, Data: u.Data, At: r.loss.At.Add(-Lag(c, r.loss.At))}
			facts[c.NodeID] = api.VolumeFacts{Replica: replica, Mounted: c.OnDisk}
		}
	}
	delete(facts, r.loss.NodeID)
	return facts
}
