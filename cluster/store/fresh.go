package store

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// maxFresh is how many new objects a transaction may buffer before it inserts them into the B-trees of a
// table that has unique indexes. The number is small because each new object is compared with all other
// buffered objects.
const maxFresh = 8

// maxFreshKeys is how many keys a buffered object may have in an index, because each lookup computes them again.
const maxFreshKeys = 64

// add writes an object to the table within a transaction. Unlike put, it delays inserting the object into the
// B-trees. Most transactions never look up their own writes in an index, and so avoid copying B-tree nodes.
func (r *rows) add(o api.Object) error {
	unique := slices.ContainsFunc(r.indexes, func(x index) bool { return x.unique })
	if o.Kind() != r.kind || unique && (len(r.fresh) >= maxFresh || hasManyKeys(o) || !r.unrelated(o)) {
		r.flushFresh()
		return r.put(o)
	}
	if r.fresh == nil {
		r.fresh = map[string]api.Object{}
	}
	r.fresh[o.GetMeta().ID] = o
	return nil
}

// hasManyKeys reports whether an object is a service with too many ports to be buffered.
func hasManyKeys(o api.Object) bool {
	s, ok := o.(*api.Service)
	return ok && len(s.Endpoint.Ports) > maxFreshKeys
}

// count returns the number of objects.
func (r *rows) count() int {
	n := r.byID.Len()
	for id := range r.fresh {
		if _, replaces := r.byID.Get(id); !replaces {
			n++
		}
	}
	return n
}

// unrelated reports whether an object is new and shares none of its unique keys with another object.
func (r *rows) unrelated(o api.Object) bool {
	if _, ok := r.get(o.GetMeta().ID); ok {
		return false
	}
	for i, x := range r.indexes {
		if !x.unique {
			continue
		}
		for _, key := range x.keys(o) {
			if r.mayHaveKey(i, key) {
				return false
			}
		}
	}
	return true
}

// mayHaveKey reports whether an index or a buffered object has a key. A buffered object may replace the object that has
// the key in the index.
func (r *rows) mayHaveKey(i int, key string) (found bool) {
	for _, o := range r.fresh {
		if slices.Contains(r.indexes[i].keys(o), key) {
			return true
		}
	}
	r.entries[i].Ascend(entry{key: key}, func(at entry) bool {
		found = at.key == key
		return false
	})
	return found
}

// flushFresh inserts the objects that a transaction has written into the B-trees, for readers that need the trees.
func (r *rows) flushFresh() {
	fresh := r.fresh
	if len(fresh) == 0 {
		return
	}
	r.fresh = nil
	for _, o := range fresh {
		_ = r.put(o) // This call cannot fail, because add has already checked the object.
	}
}
