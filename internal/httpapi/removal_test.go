package httpapi

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

const workerAndDatabase = `
services:
  worker: {image: "app:1", depends_on: [db], deploy: {replicas: 0}}
  db: {image: "db:1", stop_grace_period: 30s, deploy: {replicas: 0}}
`

// busyNode is the ID of a node whose tasks the fake orchestrator leaves to the test.
const busyNode = "busy"

// newBusyShop deploys a worker whose task exits only when the test calls exit.
func newBusyShop(t *testing.T) (s shop, exit func()) {
	s = newShop(t)
	s.must(s.deploy(workerAndDatabase, deploy.Options{}, nil))
	worker := s.service("worker")
	task := &api.Task{Meta: api.Meta{ID: api.NewID()}, ServiceID: worker.ID, Revision: worker.Revision, NodeID: busyNode}
	task.DesiredState, task.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
	node := &api.Node{Meta: api.Meta{ID: busyNode}, Status: swarm.NodeStatus{State: swarm.NodeStateReady}, Features: api.Features()}
	s.must(s.node.store.Update(t.Context(), func(tx *store.Tx) error { return errors.Join(tx.Put(node), tx.Put(task)) }))
	return s, func() {
		s.must(s.node.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Delete(api.KindTask, task.ID) }))
	}
}

// continueRemoval sends the request that follows a response, and checks the next response.
func (s shop) continueRemoval(last endpoint.RemovalProgress, phase endpoint.RemovalPhase, removed ...string) endpoint.RemovalProgress {
	s.t.Helper()
	next, err := s.deployer.Cluster.RemoveStack(s.t.Context(), "shop", endpoint.Removal{Number: last.Number, Phase: last.Phase})
	s.must(err)
	var names []string
	for _, o := range next.Objects {
		names = append(names, o.Name)
	}
	if next.Phase != phase || !slices.Equal(names, removed) {
		s.t.Fatalf("phase %s after removing %v, want %s after %v", next.Phase, names, phase, removed)
	}
	return next
}

func TestRemovalWaitsForDependents(t *testing.T) {
	s, exit := newBusyShop(t)
	first := s.continueRemoval(endpoint.RemovalProgress{}, endpoint.RemovalWaiting, "shop_worker")
	// A new command continues an interrupted removal, and still waits for the worker.
	second := s.continueRemoval(endpoint.RemovalProgress{}, endpoint.RemovalWaiting)
	exit()
	_, err := s.deployer.Cluster.RemoveStack(t.Context(), "shop", endpoint.Removal{Number: first.Number, Phase: first.Phase})
	if !errdefs.IsConflict(err) || s.service("db") == nil {
		t.Fatalf("the superseded removal has continued: %v", err)
	}
	s.continueRemoval(second, endpoint.RemovalDone, "shop_db", "shop_default")
}

func TestRemovalLeavesTimeBeforeItsDeadline(t *testing.T) {
	s, _ := newBusyShop(t)
	// The database needs 30 s, so there is no time to wait for the worker.
	ctx, cancel := context.WithTimeout(t.Context(), 35*time.Second)
	defer cancel()
	s.must(s.deployer.Remove(ctx, "shop", deploy.Removal{}))
	if s.service("db") != nil {
		t.Error("the database was not removed")
	}
}

func TestRemovalOfAStackWithADamagedRelease(t *testing.T) {
	s := newShop(t)
	s.must(s.deploy(workerAndDatabase, deploy.Options{}, nil))
	s.must(s.node.store.Update(t.Context(), func(tx *store.Tx) error {
		damaged := api.Clone(releases.Last(&tx.View, "shop"))
		damaged.StateChunks = nil
		return tx.Put(damaged)
	}))
	if err := s.deployer.Remove(t.Context(), "shop", deploy.Removal{KeepsReleases: true}); err == nil || s.service("db") == nil {
		t.Fatalf("the stack was taken down without a release to return to: %v", err)
	}
	s.must(s.deployer.Remove(t.Context(), "shop", deploy.Removal{}))
	if s.service("db") != nil || releases.Last(s.node.store.View(), "shop") != nil {
		t.Error("the stack was not removed")
	}
}
