package volumes_test

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// This file simulates cluster-wide events: restoring the cluster from a backup, and machines that join the
// cluster again.

// saveCluster simulates "shoal backup save".
func (w *world) saveCluster() []byte {
	w.record.note("the cluster is saved")
	var saved bytes.Buffer
	_, err := w.View().WriteTo(&saved)
	w.must(err)
	return saved.Bytes()
}

// restoreWithoutIdentities is like restoreCluster, but neither the backup nor the data has data identities.
func (w *world) restoreWithoutIdentities(saved []byte) {
	old := store.New()
	w.must(old.Restore(bytes.NewReader(saved)))
	w.must(old.Update(w.ctx, func(tx *store.Tx) (err error) {
		for _, v := range slices.Collect(tx.Volumes.All()) {
			v = api.Clone(v)
			v.Data, v.Identified = api.DataIdentity{}, false
			err = errors.Join(err, tx.Put(v))
		}
		return err
	}))
	var converted bytes.Buffer
	_, err := old.View().WriteTo(&converted)
	w.must(err)
	w.stopLeader()
	time.Sleep(5 * time.Second) // wait, because canceled volume jobs may still take effect
	w.locked(func() {
		for _, n := range w.nodes {
			for _, d := range n.dirs {
				d.identity = api.DataIdentity{}
			}
		}
	})
	w.restoreCluster(converted.Bytes())
}

// restoreCluster simulates "shoal backup restore". Machines that joined after the backup was taken join the
// cluster again.
func (w *world) restoreCluster(saved []byte) {
	w.stopLeader()
	time.Sleep(5 * time.Second) // wait, because canceled volume jobs may still take effect
	w.record.note("the cluster is restored")
	w.locked(func() {
		w.wasRestored, w.leaderless = true, true
	})
	time.Sleep(2 * time.Second) // let nodes finish the steps that they have started
	w.must(w.Store.Restore(bytes.NewReader(saved)))
	w.must(volumes.AfterRecovery(w.ctx, w.Store, time.Now()))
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
	time.Sleep(5 * time.Second) // wait, because at first the restored state lists tasks that are no longer running
	for _, id := range w.machines() {
		if _, member := w.View().Nodes.Get(id); !member {
			w.rejoin(id)
		}
	}
}

// machines returns the current node IDs of the simulated machines.
func (w *world) machines() (ids []string) {
	w.locked(func() {
		ids = slices.DeleteFunc(slices.Sorted(maps.Keys(w.nodes)), func(id string) bool { return w.nodes[id].left })
	})
	return ids
}

// rejoin makes a machine leave the swarm and join it again. The machine keeps its volumes. rejoin returns the
// machine's new node ID.
func (w *world) rejoin(id string) string {
	w.lose(id)
	w.crash(id)
	time.Sleep(2 * time.Second) // let the node finish the volume jobs and steps that it has started
	w.crash(id)
	w.editNode(id, func(n *api.Node) {
		n.Status = swarm.NodeStatus{State: swarm.NodeStateDown, Message: api.NodeLeft}
		n.DownSince = time.Now()
	})
	next := newNode(w, id+"+")
	w.locked(func() {
		old := w.nodes[id]
		old.left = true
		next.hostname, next.dirs, old.dirs = old.hostname, old.dirs, next.dirs
		next.hardware = old.hardware
		w.nodes[next.id] = next
	})
	w.record.note("%s joins again as %s", id, next.id)
	w.edit(func(tx *store.Tx) error { return tx.Put(next.object()) })
	w.running.Go(func() { next.run(w.ctx) })
	return next.id
}
