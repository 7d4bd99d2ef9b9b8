package volumes_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

func TestRenamedServiceKeepsItsOwnHostPath(t *testing.T) {
	simulate(t, 3, func(w *world) {
		w.assignHomes(false)
		w.deploy("app", "n1", binds(shopPath), beforeHostHomes)
		w.deploy("worker", "n2", binds(shopPath), beforeHostHomes)
		w.setPath(shopPath, withFiles, "n1", "n2")
		w.beginHostHomes()
		w.rest()
		if v := w.volume(shopPathName); v.Elsewhere["worker"] != "n2" {
			w.t.Fatalf("the record is %+v", v)
		}
		w.change("worker", addLabel(api.ReplacedByLabel, "jobs"))
		w.change("worker", replicas(0))
		w.rest()
		w.create("jobs", binds(shopPath))
		w.runs("jobs", "n2")
		w.removeService("worker")
		w.rest()
		for task := range w.View().Tasks.All() {
			if s, ok := w.View().Services.Get(task.ServiceID); ok && s.Spec.Name == "jobs" && task.NodeID != "n2" {
				w.t.Errorf("a task was placed with the files of node %s", task.NodeID)
			}
		}
	})
}

// assignHomes turns the default home nodes on or off. They are off in a cluster that was imported from Swarm.
func (w *world) assignHomes(on bool) {
	w.edit(func(tx *store.Tx) error {
		cluster := api.Clone(tx.Cluster())
		cluster.VolumeHomes = on
		return tx.Put(cluster)
	})
}

// beforeHostHomes makes the bind mounts those of a stack file, which get no home node while assignHomes is off.
func beforeHostHomes(s *swarm.ServiceSpec) { *s = withCreatedSources(*s, false) }

// beginHostHomes lets the leader find running tasks whose host paths have no home node yet, as after an upgrade.
func (w *world) beginHostHomes() {
	w.stopLeader()
	w.edit(func(tx *store.Tx) (err error) {
		for _, r := range slices.Collect(tx.Revisions.All()) {
			r = api.Clone(r)
			r.Spec = withCreatedSources(r.Spec, true)
			err = errors.Join(err, tx.Put(r))
		}
		for _, s := range slices.Collect(tx.Services.All()) {
			s = api.Clone(s)
			s.Spec = withCreatedSources(s.Spec, true)
			err = errors.Join(err, tx.Put(s))
		}
		return err
	})
	w.assignHomes(true)
	w.lead()
}

// withCreatedSources sets the option by which api.HasProjectHostPaths recognizes a Compose project of release 0.4.0.
func withCreatedSources(spec swarm.ServiceSpec, creates bool) swarm.ServiceSpec {
	spec = specs.Copy(spec)
	mounts := slices.Clone(spec.TaskTemplate.ContainerSpec.Mounts)
	spec.TaskTemplate.ContainerSpec.Mounts = mounts
	for i := range mounts {
		mounts[i].BindOptions = &mount.BindOptions{CreateMountpoint: creates}
	}
	return spec
}
