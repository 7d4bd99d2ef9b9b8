package migration

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// each returns a step that converts the objects of a table one by one. convert gets a shallow copy, so it must replace
// the maps, slices and pointers that it changes. It reports whether it has changed the object.
func each[E any, T interface {
	*E
	api.Object
}](table func(*store.View) *store.Table[T], convert func(T) bool) func(context.Context, *store.Store) error {
	return func(ctx context.Context, s *store.Store) error {
		var ids []string
		for stored := range table(s.View()).All() {
			if convert(new(*stored)) {
				ids = append(ids, stored.GetMeta().ID)
			}
		}
		return s.UpdateEach(ctx, ids, func(tx *store.Tx, id string) error {
			stored, exists := table(&tx.View).Get(id)
			if !exists {
				return nil
			}
			if next := T(new(*stored)); convert(next) {
				return tx.Put(next)
			}
			return nil
		})
	}
}

func nodes(v *store.View) *store.Table[*api.Node]                    { return &v.Nodes }
func services(v *store.View) *store.Table[*api.Service]              { return &v.Services }
func volumes(v *store.View) *store.Table[*api.Volume]                { return &v.Volumes }
func receivers(v *store.View) *store.Table[*api.Receiver]            { return &v.Receivers }
func auditDeliveries(v *store.View) *store.Table[*api.AuditDelivery] { return &v.AuditDeliveries }
func gitStacks(v *store.View) *store.Table[*api.GitStack]            { return &v.GitStacks }
