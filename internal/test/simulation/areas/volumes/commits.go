package volumes

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// watchCommits returns the hook that compares what the cluster says about volumes with the files on the hosts.
func (a *area) watchCommits(r *play.Run) func(context.Context, *world.Host, *store.View) {
	return func(_ context.Context, _ *world.Host, view *store.View) {
		a.mu.Lock()
		defer a.mu.Unlock()
		for v := range view.Volumes.All() {
			l := a.ledger(v.Name)
			if allowsSeveralWriters(view, v) {
				l.sharedAt = time.Now().Add(time.Hour)
			} else if l.sharedAt.After(time.Now()) {
				l.sharedAt = time.Now()
			}
			if v != l.stored {
				a.changed(r, view, l, v)
				l.stored = v
			}
		}
	}
}

// changed follows one change of a volume's record.
func (a *area) changed(r *play.Run, view *store.View, l *ledger, v *api.Volume) {
	old, home := l.stored, r.HostOfNode(v.Home)
	a.followSettings(l, v.Settings())
	if v.State == api.VolumeRemoving && a.isNew("remove "+v.ID) {
		a.removed(r, l)
	}
	hasArrived := false
	if v.Outcome != nil && a.isNew(v.Name+" outcome "+v.Outcome.ID) {
		r.Tracef("volume %s: %s: %s", v.Name, v.Outcome.Kind, v.Outcome.Text)
		if !v.Outcome.Failed && home != nil {
			hasArrived = v.Outcome.Kind != api.OperationBackup
			a.succeeded(r, l, v, home)
		}
	}
	if op := v.Operation; op != nil && a.isNew(v.Name+" operation "+op.ID) {
		a.began(r, view, l, v)
	}
	isNewGeneration := old == nil || old.Data.ID != v.Data.ID
	if isNewGeneration && !hasArrived && home != nil && time.Since(l.choiceAskedAt) < askedWithin {
		r.Tracef("volume %s continues with the data that a user chose on %s", v.Name, home.Name)
		l.allowStops(r, view, v)
		l.abandon(home, recordsOn(home, v.Name))
	}
	if (old == nil || old.ID != v.ID || isUndecided(old)) && !isUndecided(v) && l.host != nil {
		node := l.host.Node()
		l.missedByRestore = l.missedByRestore || home != l.host && (node == nil || node.Status.State != swarm.NodeStateReady)
	}
	if stopsTasks(v) {
		l.allowStops(r, view, v)
	}
	for _, c := range v.Copies {
		if h := r.HostOfNode(c.NodeID); h != nil && !c.At.IsZero() && a.isNew(fmt.Sprint(v.Name, " replica ", h.Name, c.At.UnixNano())) {
			l.replicated(r, h, v, c.At)
		}
	}
}

func isUndecided(v *api.Volume) bool {
	return v.State == api.VolumeLocating || v.Unverified || v.Home == ""
}

// removed forgets the data of a volume that a user removes.
func (a *area) removed(r *play.Run, l *ledger) {
	for _, h := range r.Hosts() {
		a.forgive(recordsOn(h, l.name))
		a.forgive(recordsIn(replicaDir(h, l.name)))
	}
	// The containers of a removed service may write a few more records while they stop.
	maps.DeleteFunc(a.writers, func(m mountOf, _ bool) bool { return m.volume == l.name })
	l.replace(nil, nil)
}

// replicated checks a volume replica whose transfer the cluster reports as complete. The replica claims to show the
// volume as it was at a time.
func (l *ledger) replicated(r *play.Run, h *world.Host, v *api.Volume, at time.Time) {
	records := recordsIn(replicaDir(h, l.name))
	l.replicas[h] = records
	if !at.After(l.replacedAt.Add(time.Second)) || r.HostOfNode(v.Home) != l.host || l.damage.happenedSince(at.Add(-time.Minute)) {
		return
	}
	r.Reach("event: a volume was replicated")
	l.damage.replicated = l.damage.replicated || len(records) > 0 && v.Settings().Copies > 1
	// The leader calculates the time from when the result arrives, so a fault can make the replica seem newer.
	isDelayed := r.Facts.HeldSince(at.Add(-time.Minute), play.Fact{Kind: play.Fault})
	if lost := missing(l.writtenBefore(at.Add(-2*time.Second)), records); len(lost) > 0 && !isDelayed && !l.lossAccepted(r) {
		r.Violationf(dataChecker, "the replica of volume %s on %s does not have %s, which were written before its time", l.name, h.Name, describe(lost))
	}
}
