package releases

import (
	"maps"
	"reflect"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Maintenance mode is stored with each service. This file keeps it in the stack's record while "down" has removed the
// services, so that the next "up" does not open a site that a user has closed.

// KeepMaintenance records the maintenance mode of the named services, or else of all services of a stack, before their removal.
func KeepMaintenance(tx *store.Tx, stack string, names []string) error {
	services := slices.Collect(tx.Services.By(store.ByStack, stack))
	if len(services) == 0 || tx.Stack(stack).IsPreview() {
		return nil
	}
	return EditMaintenance(tx, stack, func(kept *api.KeptMaintenance) {
		kept.Stack = nil
		for _, s := range services {
			isRemoved := len(names) == 0 || slices.Contains(names, s.Spec.Name)
			delete(kept.Services, s.Spec.Name)
			switch {
			case s.Maintenance == nil:
			case s.Maintenance.IsForStack:
				kept.Stack = s.Maintenance
			case isRemoved:
				kept.Services[s.Spec.Name] = s.Maintenance
			}
		}
	})
}

// ForgetMaintenance deletes all that KeepMaintenance has recorded for a stack.
func ForgetMaintenance(tx *store.Tx, stack string) error {
	return EditMaintenance(tx, stack, func(kept *api.KeptMaintenance) { *kept = api.KeptMaintenance{} })
}

// EditMaintenance changes the recorded maintenance mode of a stack. It writes nothing if change leaves the mode as it is.
func EditMaintenance(tx *store.Tx, stack string, change func(*api.KeptMaintenance)) error {
	return EditStack(tx, stack, func(s *api.StoredStack) {
		next := api.KeptMaintenance{Services: map[string]*api.HTTPMaintenance{}}
		if s.Maintenance != nil {
			next.Stack = s.Maintenance.Stack
			maps.Copy(next.Services, s.Maintenance.Services)
		}
		change(&next)
		if len(next.Services) == 0 {
			next.Services = nil
		}
		switch {
		case next.Stack == nil && next.Services == nil:
			s.Maintenance = nil
		case !reflect.DeepEqual(s.Maintenance, &next):
			s.Maintenance = &next
		}
	})
}
