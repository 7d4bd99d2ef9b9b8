package volumes_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/repeat"
)

// TestRandomDisasters is like TestRandom, but also restores the cluster from backups, makes machines rejoin,
// and empties or removes volumes and volume replicas. The only copy of any data must never be deleted, and no
// task may start with an empty volume. A task may start with outdated data only if a user has accepted that,
// or if the nodes with newer data were unreachable.
func TestRandomDisasters(t *testing.T) {
	for seed := range uint64(repeat.Times(3, 30, 100)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			simulateSeed(t, seed, 2+int(seed%3), func(w *world) {
				d := &disasters{chaos: newChaos(w)}
				w.rest() // wait first, because a cluster backup taken before a volume's first task has no information about that volume
				d.saved = append(d.saved, w.saveCluster())
				for range 25 {
					time.Sleep(w.about(pick(w, 20*time.Millisecond, 500*time.Millisecond, 2*time.Second, 12*time.Second)))
					if pick(w, true, false, false) {
						d.strike()
					} else {
						d.act()
					}
				}
				d.recover()
				d.end()
				w.rest()
			})
		})
	}
}

// disasters injects faults that make the cluster's stored information about volumes wrong.
type disasters struct {
	*chaos
	saved [][]byte // backups of the cluster
}

func (d *disasters) strike() {
	w := d.world
	node, volume := pick(w, w.machines()...), pick(w, d.volumes...)
	switch n := w.record.intN(12); {
	case n < 3:
		d.saved = append(d.saved, w.saveCluster())
	case n < 5:
		d.reconnectAll()
		w.restoreCluster(pick(w, d.saved...))
		time.Sleep(time.Minute) // give all nodes time to report
	case n < 7:
		w.rejoin(node)
	case n < 8:
		w.removeByHand(node, copyPrefix+volume)
	case n < 9:
		w.empty(node, copyPrefix+volume)
	case n < 11:
		if !w.volume(volume).Identified || w.volume(volume).Operation != nil {
			return // a volume that is replaced just as it gets its data identity cannot be told apart from a new volume
		}
		w.crash(node)
		if pick(w, true, false) {
			w.empty(node, volume)
		} else {
			w.removeByHand(node, volume)
			d.keepsServices = true // after this, a service that is removed and recreated could start with an empty volume
		}
	case !d.lossless:
		w.lose(node)
		w.crash(node)
		w.record.blind.Store(true)
		w.restoreCluster(pick(w, d.saved...))
	}
}

func (d *disasters) reconnectAll() {
	for _, id := range d.machines() {
		d.reconnect(id)
	}
}

// recover clears all injected faults, and takes the actions that the cluster's messages ask the user to take.
func (d *disasters) recover() {
	w := d.world
	w.failJobs("", false)
	d.reconnectAll()
	time.Sleep(2 * time.Minute)
	for n := range w.View().Nodes.All() {
		if n.Status.State == swarm.NodeStateDown {
			w.edit(func(tx *store.Tx) error { return tx.Delete(api.KindNode, n.ID) })
		}
	}
	for range 2 {
		for _, name := range d.volumes {
			time.Sleep(90 * time.Second)
			d.decide(name)
		}
	}
}

// decide acts as the user and chooses which data to keep for a volume that needs a decision. A volume may
// wait for such a decision only if there is a valid reason.
func (d *disasters) decide(name string) {
	w, v := d.world, d.volume(name)
	_, hasHome := w.View().Nodes.Get(v.Home)
	if v.Lost == "" && v.Problem == "" && (hasHome || v.Home == "") {
		return
	}
	var destroyed bool
	w.locked(func() { destroyed = len(w.destroyed[name]) > 0 })
	if !destroyed && !w.record.blind.Load() && !w.record.wasSetBack(name) {
		w.t.Errorf("volume %s waits for its user, although all its data is there: %+v", name, w.status(name))
	}
	w.await("no backup is under way", func() bool { op := w.volume(name).Operation; return op == nil || op.Kind != api.OperationBackup })
	if holders := w.holders(name); len(holders) > 0 {
		w.must(w.setHome(name, pick(w, holders...), false))
	} else if w.failOver(name, "", true) != nil {
		w.forgetData(name)
		home := pick(w, w.machines()...)
		if slices.Contains(w.machines(), v.Home) {
			home = v.Home
		}
		w.must(w.setHome(name, home, true))
	}
}
