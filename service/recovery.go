package service

import (
	"slices"

	"shoal/cluster/api"
	"shoal/cluster/store"
)

// AfterRecovery gives a new ID to each task that has no node yet. It is part of the first write after a cluster restore
// or a forced new cluster. The previous leader may have placed such a task after this state was saved. If this leader
// chose the same node with other IP addresses, the node would keep the container, which has the earlier addresses.
// One-off tasks keep their IDs, because clients and updates refer to them.
func AfterRecovery(tx *store.Tx) error {
	for _, t := range slices.Collect(tx.Tasks.All()) {
		if t.NodeID != "" || t.OneOff != nil || api.Terminal(t.Status.State) {
			continue
		}
		if err := tx.Delete(api.KindTask, t.ID); err != nil {
			return err
		}
		t = api.Clone(t)
		t.Meta = api.Meta{ID: api.NewID()}
		if err := tx.Put(t); err != nil {
			return err
		}
	}
	return nil
}
