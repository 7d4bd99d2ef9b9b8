package volumes

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	// lastRoundTime is how long a daemon may take to send the last writes after its engine has stopped.
	lastRoundTime = 10 * time.Second
	// recoveryTime is how long an earlier fault may keep a node from sending its last writes.
	recoveryTime = 20 * time.Second
	// briefReturn is how long a home node is back before it is cut off. Its tasks start and write in that time.
	briefReturn = 15 * time.Second
)

func (a *area) drawHomeStop(d *play.Draft) (story.Args, bool) {
	s, ok := preferring(d, a.planned.isReplicated)
	if !ok || !hasSeveralHosts(d) {
		return nil, false
	}
	if d.Chance(0.6) {
		a.needFailover(d, s)
	} else {
		a.needReplica(d, s)
	}
	args := story.NewArgs("volume", s.Volume, "how", play.OneOf(d, "engine", "host"), "for", d.Between(2*time.Second, 40*time.Second))
	args = sometimes(d, args, 0.25, "failover", true)
	return sometimes(d, args, 0.3, "then-cut", d.Between(15*time.Second, 40*time.Second)), true
}

// stopHome stops a volume's home node in order: the whole "host", or only its "engine". With "failover", the operator
// asks for a failover before the node returns, and "expect=failover" requires an automatic one. With "then-cut", the
// node returns without reaching the volume replicas, and is soon cut off for that long.
func (a *area) stopHome(r *play.Run, args story.Args) {
	v, ok := r.State().Volumes.One(store.ByName, args.Get("volume"))
	if !ok || r.HostOfNode(v.Home) == nil {
		return
	}
	h, began := r.HostOfNode(v.Home), time.Now()
	replicas := healthyReplicas(r, v)
	stop := h.KeepShutDown
	if args.Get("how") == "engine" {
		stop = h.KeepEngineStopped
	}
	end := r.BeginFault(h, stop)
	a.checkLastWrites(r, v, replicas, began)
	time.Sleep(time.Until(began.Add(args.Duration("for"))))
	if args.Get("expect") == "failover" && homeOf(r, v.Name) == h {
		r.Violationf(dataChecker, "volume %s has not failed over, although %s has stopped in order %s ago", v.Name, h.Name, time.Since(began))
	}
	if args.Bool("failover") {
		run(r, "volume", "failover", v.Name)
	}
	if !args.Has("then-cut") {
		end()
		return
	}
	defer r.Facts.Begin(play.Fact{Kind: play.Fault})()
	defer r.CutLinks([]*world.Host{h}, replicas)()
	end()
	time.Sleep(briefReturn)
	defer r.CutOff(h)()
	time.Sleep(args.Duration("then-cut"))
}

// healthyReplicas returns the hosts to which a volume's home node should send its last writes.
func healthyReplicas(r *play.Run, v *api.Volume) (hosts []*world.Host) {
	if v.Settings().Copies == 1 || v.Operation != nil || v.Lost != "" || isUndecided(v) || !isReady(r.State(), v.Home) {
		return nil
	}
	for _, c := range v.Copies {
		h := r.HostOfNode(c.NodeID)
		// The leader needs a moment to tell the home node about a new replica.
		isEstablished := !c.At.IsZero() && (c.Continuous || time.Since(c.TriedAt) > time.Second)
		if h != nil && isEstablished && !c.Unwanted && c.Problem == "" && c.NodeID != v.Home && isReady(r.State(), c.NodeID) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// checkLastWrites requires that the replicas get all records of a home node that has just stopped in order. The next
// failover must then bring these records along.
func (a *area) checkLastWrites(r *play.Run, v *api.Volume, replicas []*world.Host, began time.Time) {
	home := r.HostOfNode(v.Home)
	if home == nil {
		return
	}
	written := recordsOn(home, v.Name)
	lostOn := func(h *world.Host) []string {
		return missing(missing(written, recordsIn(replicaDir(h, v.Name))), recordsOn(h, v.Name)) // The replica may have been promoted.
	}
	world.Until(lastRoundTime, func() bool {
		return !slices.ContainsFunc(replicas, func(h *world.Host) bool { return len(lostOn(h)) > 0 })
	})
	if a.wasDisturbed(r, v, began) {
		return
	}
	for _, h := range replicas {
		r.Reach("event: a home node stopped in order")
		if lost := lostOn(h); len(lost) > 0 {
			r.Violationf(dataChecker, "%s has stopped in order, but the replica of volume %s on %s does not have %s", home.Name, v.Name, h.Name, describe(lost))
		}
		a.edit(v.Name, func(l *ledger) { l.replicas[h] = written })
	}
}

// wasDisturbed reports whether anything but the stop of its home node has happened to a volume around a time.
func (a *area) wasDisturbed(r *play.Run, was *api.Volume, began time.Time) (isDisturbed bool) {
	since := began.Add(-recoveryTime)
	if r.Facts.CountSince(since, play.Fact{Kind: play.Fault}) > 1 || hasHappened(r, play.StateReplaced) || hasHappened(r, play.Retired) {
		return true
	}
	v, exists := r.State().Volumes.Get(was.ID)
	if !exists || v.State != api.VolumeReady || v.Settings() != was.Settings() || !slices.Equal(v.Services, was.Services) {
		return true
	}
	a.edit(v.Name, func(l *ledger) {
		hasOtherOperation := l.operation.began.After(began) && l.operation.Kind != api.OperationFailover
		isUserDecision := l.failoverAskedAt.After(began) || l.choiceAskedAt.After(since)
		isDisturbed = hasOtherOperation || isUserDecision || l.damage.happenedSince(time.Time{}) || l.lossAccepted(r)
	})
	return isDisturbed
}
