package serviceapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// A service from a backup keeps the ID and the endpoint of the stopped service that it replaces, so that its routes never
// disappear. Otherwise it starts like a new service: all tasks at once, and without a previous spec to roll back to, which
// would not belong to the restored data.

func (ch *change) isFromBackup() bool { return ch.restored != nil && ch.restored.RestoreID != "" }

// startOver removes from a service what its earlier updates have left.
func startOver(s *api.Service, restoreID string) {
	s.RestoredBy, s.AwaitsRestore = restoreID, false
	s.Previous, s.PreviousRevision, s.PreviousRequester = nil, "", nil
	s.Requester, s.Unchanged = nil, false
	s.Hold, s.Unprepared = nil, nil
	s.RouteChange, s.PortChange = nil, nil
}

// CheckRestore does a dry run of removing services, and then of restoring others in order. ahead has the secrets and configs
// that do not exist yet. It returns the first refusal.
func CheckRestore(ctx context.Context, c *control.Control, remove []string, all []Restored, ahead *api.NewObjects) error {
	var changes []*change
	for _, name := range remove {
		changes = append(changes, &change{ref: name, remove: true})
	}
	for _, to := range all {
		old, _ := c.View().Services.One(store.ByName, to.Spec.Name)
		if slices.Contains(remove, to.Spec.Name) {
			old = nil
		}
		ch := restoreChange(c, old, to)
		ch.anyVersion, ch.ahead = true, ahead
		changes, ahead = append(changes, ch), nil
	}
	// A removal fails only for a canary that has gone with its stable service.
	for i, err := range dryRunChanges(ctx, c, changes).refused[len(remove):] {
		if err != nil {
			return fmt.Errorf("service %s cannot be restored: %w", all[i].Spec.Name, err)
		}
	}
	return nil
}
