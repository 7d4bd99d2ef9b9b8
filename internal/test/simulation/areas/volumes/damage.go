package volumes

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// These are the ways in which the adversary destroys a directory.
const (
	emptied  = "emptied"  // the files are deleted
	replaced = "replaced" // the directory is replaced by an empty one
	removed  = "removed"  // the Docker volume is removed
)

// damage is what the adversary has done to a volume, and what shoal must do about it (docs/reference/volumes.md).
type damage struct {
	at time.Time
	// hitHome is true if the adversary has ever destroyed data that was in use.
	hitHome bool
	// removed is true if the Docker volume with the current records was removed.
	removed bool
	// replicated is true if the home node has sent data to a volume replica. It then knows that the volume has data.
	replicated bool
	// mayShrink is true if the user has ever turned the guards off.
	mayShrink bool
	// rescued has the records that the adversary has destroyed on the home node, but that a volume replica or the
	// trash must keep.
	rescued []string
}

func (d damage) happenedSince(t time.Time) bool { return !d.at.IsZero() && !d.at.Before(t) }

// followSettings gives up the protection that a volume's labels turn off.
func (a *area) followSettings(l *ledger, settings api.VolumeSettings) {
	if settings.MayShrink && !l.damage.mayShrink {
		l.damage.mayShrink = true
		if l.damage.hitHome && l.host != nil {
			l.replace(l.host, recordsOn(l.host, l.name))
			clear(l.replicas)
		}
	}
	if len(l.damage.rescued) > 0 && (l.damage.mayShrink || settings.Copies == 1 || settings.Trash < time.Hour) {
		a.forgive(l.damage.rescued)
		l.damage.rescued = nil
		clear(l.replicas)
	}
}

// trashEmptied gives up the records that may be only in the trash of a host whose disk may be full.
func (a *area) trashEmptied(r *play.Run, h *world.Host) {
	if !r.Facts.HeldSince(time.Now().Add(-time.Minute), play.Fact{Kind: play.Fault, Host: h.Name}) {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, l := range a.ledgers {
		a.forgive(l.damage.rescued)
	}
}

// homeDestroyed notes that the adversary has destroyed the records in a volume on a host. The containers are those that
// mounted the volume.
func (a *area) homeDestroyed(r *play.Run, h *world.Host, volume, how string, records []string, containers []engine.Container) {
	a.mu.Lock()
	defer a.mu.Unlock()
	l := a.ledger(volume)
	l.damage.at = time.Now()
	// The ledger learns of another host when a task starts there, but the data can arrive earlier: with a moved disk.
	if l.stored != nil && r.HostOfNode(l.stored.Home) == h && len(records) > 0 && slices.Equal(records, l.current) {
		l.host = h
	}
	if h != l.host || l.stored == nil {
		a.forgive(records)
		return
	}
	l.damage.hitHome = true
	mustNotice := l.mustNotice(r, how, containers)
	var kept []string
	for _, replica := range r.Hosts() {
		dir := replicaDir(replica, volume)
		if len(l.replicas[replica]) > 0 && (mustNotice || hasBallast(dir)) {
			kept = append(kept, recordsIn(dir)...)
		}
		if !mustNotice {
			delete(l.replicas, replica) // The next transfer replaces the replica, and keeps a large one in the trash.
		}
	}
	a.forgive(missing(records, kept))
	l.damage.rescued = append(l.damage.rescued, kept...)
	l.damage.removed = how == removed
	if !mustNotice {
		l.current = nil
		l.replacedAt = time.Now()
		l.damage.replicated = false
	}
	a.followSettings(l, l.stored.Settings())
}

// mustNotice reports whether shoal must reject tasks after the volume's directory on its home node was destroyed.
func (l *ledger) mustNotice(r *play.Run, how string, containers []engine.Container) bool {
	isRunning := slices.ContainsFunc(containers, func(c engine.Container) bool { return c.Running })
	// A container that is about to start may have passed the check already.
	isStarting := l.host.IsOn() && slices.ContainsFunc(containers, func(c engine.Container) bool { return c.Started.IsZero() })
	if isStarting || l.damage.mayShrink || how == emptied || len(l.current) == 0 {
		return false
	}
	// Otherwise, the node knows that the volume has data only if its daemon has seen the last container exit.
	disturbed := func(kind play.FactKind) bool {
		return r.Facts.HeldSince(l.exitedAt.Add(-time.Second), play.Fact{Kind: kind, Host: l.host.Name})
	}
	isIdle := !isRunning && l.exitedAt.After(l.replacedAt) && time.Since(l.exitedAt) > 2*time.Second
	return l.damage.replicated || isIdle && !disturbed(play.Fault) && !disturbed(play.Retired) && !disturbed(play.StateReplaced)
}

// replicaDestroyed notes that the adversary has destroyed a volume replica.
func (a *area) replicaDestroyed(volume string) {
	a.edit(volume, func(l *ledger) {
		l.damage.at = time.Now()
		a.forgive(l.damage.rescued)
	})
}
