package volumes

import (
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// operation is a move, failover, restore or backup as it began.
type operation struct {
	api.VolumeOperation
	began time.Time
	// source has the records of the data that a backup reads, or that an undelete brings back.
	source []string
}

// began notes what an operation starts from.
func (a *area) began(r *play.Run, view *store.View, l *ledger, v *api.Volume) {
	op := v.Operation
	l.operation = operation{VolumeOperation: *op, began: time.Now()}
	home, to := r.HostOfNode(v.Home), r.HostOfNode(op.To)
	switch {
	case op.Kind == api.OperationBackup && home != nil:
		l.operation.source = recordsOn(home, v.Name)
	case op.Undelete != "" && to != nil:
		l.operation.source = recordsOn(to, op.Undelete)
	case op.Kind == api.OperationFailover && !a.wasFailoverAsked(view, op):
		r.Reach("event: an automatic failover")
		checkAutomaticFailover(r, view, v)
		l.checkNoLossUnasked(r, view, v)
	}
}

// wasFailoverAsked reports whether a user has asked for the failover of any of the volumes in an operation.
func (a *area) wasFailoverAsked(view *store.View, op *api.VolumeOperation) bool {
	for v := range view.Volumes.All() {
		if v.Operation != nil && v.Operation.ID == op.ID && time.Since(a.ledger(v.Name).failoverAskedAt) < askedWithin {
			return true
		}
	}
	return false
}

// checkAutomaticFailover requires that the user's settings allow a failover that no user asked for.
func checkAutomaticFailover(r *play.Run, view *store.View, v *api.Volume) {
	if v.Settings().Manual {
		r.Violationf(dataChecker, "volume %s fails over automatically, although its label %s is manual", v.Name, api.FailoverLabel)
	}
	if old, ok := view.Nodes.Get(v.Operation.From); !ok || old.HasLeft() {
		return
	}
	for t := range view.Tasks.By(store.ByNode, v.Operation.From) {
		s, ok := view.Services.Get(t.ServiceID)
		serves := t.DesiredState == swarm.TaskStateRunning && t.Status.State == swarm.TaskStateRunning
		mountsVolume := slices.ContainsFunc(t.HomeVolumes(), func(m api.TaskVolume) bool { return m.Name == v.Name })
		if ok && t.Leased && v.Settings().HA && mountsVolume {
			r.Violationf(writerChecker, "volume %s fails over automatically, although the task of %s still has its lease", v.Name, s.Spec.Name)
		}
		// Each slot may have its own volume, which the tasks of the other slots do not write.
		isVolume := func(m api.VolumeMount) bool { return m.Name == v.Name }
		if ok && serves && slices.ContainsFunc(api.DataMounts(s, &s.Spec, t.Slot), isVolume) && s.Spec.Labels[api.StayLabel] == "true" && view.Stays(t) {
			r.Violationf(dataChecker, "volume %s fails over automatically, although the task of %s stays on its node", v.Name, s.Spec.Name)
		}
	}
}

// checkNoLossUnasked requires that an automatic failover discards no record, unless a label of the group accepts that.
func (l *ledger) checkNoLossUnasked(r *play.Run, view *store.View, v *api.Volume) {
	for member := range view.Volumes.All() {
		isInGroup := member.Operation != nil && member.Operation.ID == v.Operation.ID
		if isInGroup && (member.Settings().HA || member.Labels[api.FailoverLabel] != "") {
			return
		}
	}
	r.Reach("event: an automatic failover after an orderly stop")
	from, to := r.HostOfNode(v.Operation.From), r.HostOfNode(v.Operation.To)
	if to == nil || l.host == nil || from != nil && from != l.host || l.lossAccepted(r) || l.damage.happenedSince(l.replacedAt) {
		return
	}
	if lost := missing(l.current, recordsIn(replicaDir(to, v.Name))); len(lost) > 0 {
		r.Violationf(dataChecker, "volume %s fails over automatically without %s, although no label accepts a loss", v.Name, describe(lost))
	}
}

// succeeded checks the files after an operation has reported success.
func (a *area) succeeded(r *play.Run, l *ledger, v *api.Volume, home *world.Host) {
	kind := v.Outcome.Kind
	r.Reach("event: a volume " + string(kind) + " succeeded")
	records := recordsOn(home, v.Name)
	canCheck := l.operation.ID == v.Outcome.ID && !l.damage.happenedSince(l.operation.began) &&
		!r.Facts.HeldSince(l.operation.began, play.Fact{Kind: play.LossAccepted, Volume: l.name, Host: home.Name})
	if kind == api.OperationBackup {
		if l.operation.ID == v.Outcome.ID {
			a.backedUp(r, l, v, records, canCheck)
		}
		return
	}
	if lost := missing(a.expected(r, l, v, home), records); len(lost) > 0 && canCheck {
		r.Violationf(dataChecker, "the %s of volume %s reports success, but %s does not have %s", kind, v.Name, home.Name, describe(lost))
	}
	if kind == api.OperationMove {
		l.replace(home, records)
	} else {
		l.abandon(home, records)
	}
}

// expected returns the records that a move, failover or restore must have brought to the new home.
func (a *area) expected(r *play.Run, l *ledger, v *api.Volume, home *world.Host) []string {
	op := l.operation
	switch {
	case op.Kind == api.OperationMove && (l.lossAccepted(r) || l.missedByRestore):
		return nil
	case op.Kind == api.OperationMove:
		return l.current
	case op.Kind == api.OperationFailover:
		return l.replicas[home]
	case op.Undelete != "":
		return op.source
	case op.Backup == nil || strings.Contains(v.Outcome.Text, api.PartialRestore):
		return nil
	}
	return a.repository(location{op.Backup.Target.URL, op.Source}).backups[wordAfter("backup ", v.Outcome.Text)].records
}

// wordAfter returns the word that follows a prefix in a message, or "".
func wordAfter(prefix, message string) string {
	_, rest, _ := strings.Cut(message, prefix)
	word, _, _ := strings.Cut(rest, " ")
	return strings.TrimSuffix(word, ":")
}
