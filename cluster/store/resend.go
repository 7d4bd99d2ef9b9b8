package store

import (
	"bytes"
	"context"
	"fmt"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A manager drops the fields that its release does not know when it writes a snapshot. After its upgrade, its copy of an
// object therefore differs from that of the other managers, although both have the same version.
//
// To repair that, the leader sends each object again, inside a change with OpCheck. Unlike a write, that keeps the
// version of the object, so no client or controller sees a change.

// maxResent is the size of the largest object that is sent again. An object that just fitted into a transaction when it was
// created no longer does, because it now has its version and times.
const maxResent = MaxTxn - 1<<10

// Resend makes every manager replace its copy of each object with that of this store. No object gets a new version.
func (s *Store) Resend(ctx context.Context) error {
	for _, kind := range kinds {
		if kind.Name == api.KindChunk || kind.Name == api.KindAuditBlock {
			continue // These are large, and only hold bytes.
		}
		var ids []string
		for o := range kind.All(s.View()) {
			ids = append(ids, o.GetMeta().ID)
		}
		if err := s.UpdateEach(ctx, ids, func(tx *Tx, id string) error { return tx.resend(kind, id) }); err != nil {
			return fmt.Errorf("send the objects of the kind %s to all managers: %w", kind.Name, err)
		}
	}
	return nil
}

func (tx *Tx) resend(kind Kind, id string) error {
	t, err := tx.table(kind.Name)
	if err != nil {
		return err
	}
	o, exists := t.get(id)
	if !exists {
		return nil
	}
	raw, err := tx.encode(o)
	if err != nil {
		return fmt.Errorf("encode %s %s: %w", kind.Name, id, err)
	}
	if len(raw) > maxResent {
		return nil
	}
	tx.record(Change{Kind: kind.Name, Op: OpCheck, ID: id, Object: raw})
	return nil
}

// replaceCopy applies a change that resends an object. It returns the former copy if that was different.
func (s *Store) replaceCopy(c Change, sent api.Object) (was api.Object, err error) {
	t, err := s.live.writable(c.Kind)
	if err != nil {
		return nil, err
	}
	old, exists := t.get(c.ID)
	if !exists {
		return nil, nil
	}
	if own, err := s.live.encode(old); err != nil || bytes.Equal(own, c.Object) {
		return nil, err
	}
	*sent.GetMeta() = *old.GetMeta()
	s.live.share(sent)
	if err := t.put(sent); err != nil {
		return nil, err
	}
	s.notify(c.Kind, c.ID, old)
	return old, nil
}
