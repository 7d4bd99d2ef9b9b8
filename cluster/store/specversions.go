package store

import (
	"reflect"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// specVersions maps each service and node whose last change left its spec alone to the first version that had this
// spec. Every manager derives it from the changes that it applies, so it is right whichever release has written them.
// A snapshot does not have it: an object that is not listed counts as changed by its present version.
type specVersions map[key]uint64

// note records a change. old is nil for a new object, and now is nil for a removed one. If the
// transaction is undone afterwards, what note has recorded is still true.
func (versions specVersions) note(kind api.Kind, id string, old, now api.Object) {
	if kind != api.KindService && kind != api.KindNode {
		return
	}
	k := key{kind, id}
	if old == nil || now == nil || !sameSpec(old, now) {
		delete(versions, k)
		return
	}
	if _, ok := versions[k]; !ok {
		versions[k] = old.GetMeta().Version
	}
}

// sameSpec reports whether two versions of an object differ only in what an update by a client cannot overwrite.
func sameSpec(old, now api.Object) bool {
	switch old := old.(type) {
	case *api.Service:
		// A rebuilt image gives a service a new revision with the same spec.
		s, ok := now.(*api.Service)
		return ok && old.Revision == s.Revision && reflect.DeepEqual(&old.Spec, &s.Spec)
	case *api.Node:
		n, ok := now.(*api.Node)
		return ok && reflect.DeepEqual(&old.Spec, &n.Spec)
	}
	return false
}

// SameSpecSince reports whether a service or node has had its spec since the given version, so that an update which is
// based on that version overwrites no other change. It returns false if that is unknown.
func (s *Store) SameSpecSince(o api.Object, version uint64) bool {
	meta := o.GetMeta()
	if version >= meta.Version {
		return version == meta.Version
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// The store may be newer than o. Then the spec is the same up to an even later version, or the answer is false.
	first, ok := s.specVersions[key{o.Kind(), meta.ID}]
	return ok && first <= version
}
