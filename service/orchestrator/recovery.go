package orchestrator

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// AfterRecovery gives a new ID to each task that has no node yet. It runs after a cluster restore or a forced new
// cluster, before the leader's jobs start. The previous leader may have placed such a task after this state was saved. If
// this leader chose the same node with other IP addresses, the node would keep the container, which has the earlier addresses.
// One-off tasks keep their IDs, because clients and updates refer to them.
func AfterRecovery(ctx context.Context, state *store.Store) error {
	var unplaced []string
	for t := range state.View().Tasks.All() {
		if t.NodeID == "" && t.OneOff == nil && !api.Terminal(t.Status.State) {
			unplaced = append(unplaced, t.ID)
		}
	}
	return state.UpdateEach(ctx, unplaced, replaceTaskID)
}

func replaceTaskID(tx *store.Tx, id string) error {
	t, exists := tx.Tasks.Get(id)
	if !exists {
		return nil
	}
	if err := tx.Delete(api.KindTask, id); err != nil {
		return err
	}
	t = api.Clone(t)
	t.Meta = api.Meta{ID: api.NewID()}
	return tx.Put(t)
}
