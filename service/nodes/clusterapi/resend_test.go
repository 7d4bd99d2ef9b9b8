package clusterapi

import (
	"bytes"
	"context"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// resendCounter applies transactions to its store, and counts those that resend the cluster object.
type resendCounter struct {
	store   *store.Store
	index   uint64
	resends int
}

func (c *resendCounter) Apply(_ context.Context, data []byte) error {
	c.index++
	c.resends += bytes.Count(data, []byte(`"Kind":"cluster","Op":"check"`))
	return c.store.Apply(c.index, data)
}

func TestStateIsResentOnceAfterEachUpgrade(t *testing.T) {
	s := store.New()
	counter := &resendCounter{store: s}
	s.Connect(counter)
	node := func(id string, role swarm.NodeRole, version api.ClusterVersion) api.Object {
		return &api.Node{Meta: api.Meta{ID: id}, Role: role, Features: api.FeaturesOf(version)}
	}
	const manager, worker = swarm.NodeRoleManager, swarm.NodeRoleWorker
	for _, step := range []struct {
		what    string
		object  api.Object
		resends int
	}{
		{"an old cluster", &api.Cluster{Meta: api.Meta{ID: "c"}}, 0},
		{"a single manager", node("m1", manager, api.Version05), 0},
		{"an old manager", node("m2", manager, api.Version04), 0},
		{"an old worker", node("w", worker, api.Version04), 0},
		{"the last manager is upgraded", node("m2", manager, api.Version05), 1},
		{"the worker is upgraded", node("w", worker, api.Version05), 1},
		{"a manager is downgraded", node("m2", manager, api.Version04), 1},
		{"it is upgraded again", node("m2", manager, api.Version05), 2},
		{"a new manager joins", node("m3", manager, api.Version05), 2},
	} {
		if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(step.object) }); err != nil {
			t.Fatal(err)
		}
		if err := resendIfUpgraded(t.Context(), s); err != nil || counter.resends != step.resends {
			t.Fatalf("%s: the state was resent %d times, want %d: %v", step.what, counter.resends, step.resends, err)
		}
	}
}
