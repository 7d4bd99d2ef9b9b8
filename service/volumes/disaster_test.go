package volumes_test

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/volumes"
)

// What happens to a whole world: its cluster is restored, and its machines join again.

// saveCluster is "backup save".
func (w *world) saveCluster() []byte {
	w.record.note("the cluster is saved")
	var saved bytes.Buffer
	_, err := w.View().WriteTo(&saved)
	w.must(err)
	return saved.Bytes()
}

// restoreCluster is "backup restore". Machines that have joined since the backup join again.
func (w *world) restoreCluster(saved []byte) {
	w.stopLeader()
	time.Sleep(5 * time.Second) // jobs that were canceled may still have their effect
	w.record.note("the cluster is restored")
	w.locked(func() {
		w.wasRestored, w.leaderless = true, true
	})
	time.Sleep(2 * time.Second) // for the steps that nodes have begun
	w.must(w.Store.Restore(bytes.NewReader(saved)))
	w.edit(func(tx *store.Tx) error { return volumes.AfterRecovery(tx, time.Now()) })
	w.locked(func() {
		w.leaderless = false
		for _, n := range w.nodes {
			for _, c := range n.containers {
				c.reported = ""
				c.predatesRestore = true
			}
			n.wake.Notify()
		}
	})
	w.lead()
	time.Sleep(5 * time.Second) // until then, the state shows tasks that do not run any more
	for _, id := range w.machines() {
		if _, member := w.View().Nodes.Get(id); !member {
			w.rejoin(id)
		}
	}
}

// machines returns the IDs that the machines have now.
func (w *world) machines() (ids []string) {
	w.locked(func() {
		ids = slices.DeleteFunc(slices.Sorted(maps.Keys(w.nodes)), func(id string) bool { return w.nodes[id].left })
	})
	return ids
}

// rejoin has a machine leave the swarm and join it again. It keeps its volumes, and gets the ID that is returned.
func (w *world) rejoin(id string) string {
	w.lose(id)
	w.crash(id)
	time.Sleep(2 * time.Second) // for the jobs and steps that it has begun
	w.crash(id)
	w.editNode(id, func(n *api.Node) {
		n.Status = swarm.NodeStatus{State: swarm.NodeStateDown, Message: control.NodeLeft}
		n.DownSince = time.Now()
	})
	next := newNode(w, id+"+")
	w.locked(func() {
		old := w.nodes[id]
		old.left = true
		next.hostname, next.dirs, old.dirs = old.hostname, old.dirs, next.dirs
		w.nodes[next.id] = next
	})
	w.record.note("%s joins again as %s", id, next.id)
	w.edit(func(tx *store.Tx) error { return tx.Put(next.object()) })
	w.running.Go(func() { next.run(w.ctx) })
	return next.id
}

// downgrade makes a node one of release fffd74c, before it has any data.
func (w *world) downgrade(id string) {
	w.locked(func() { w.nodes[id].older = true })
	w.editNode(id, func(n *api.Node) {
		n.Features = slices.DeleteFunc(api.Features(), func(f api.Feature) bool { return f == api.FeatureDataSafety })
	})
}

func (w *world) upgrade(id string) {
	w.locked(func() { w.nodes[id].older = false })
	w.editNode(id, func(n *api.Node) { n.Features = api.Features() })
}
