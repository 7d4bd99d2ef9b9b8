package store

import (
	"slices"

	"shoal/internal/api"
)

// maxFresh is how many new objects of a transaction are kept beside the trees of a table that has
// unique indexes: each is compared with all others.
const maxFresh = 8

// add is put for transactions. Most never look for what they wrote in an index: then they need no
// copies of the trees' nodes.
func (r *rows) add(o api.Object) error {
	unique := slices.ContainsFunc(r.indexes, func(x index) bool { return x.unique })
	if o.Kind() != r.kind || unique && (len(r.fresh) >= maxFresh || !r.unrelated(o)) {
		r.settle()
		return r.put(o)
	}
	if r.fresh == nil {
		r.fresh = map[string]api.Object{}
	}
	r.fresh[o.GetMeta().ID] = o
	return nil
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

// unrelated reports whether an object is new, and no other one has any of its unique keys.
func (r *rows) unrelated(o api.Object) bool {
	if _, ok := r.get(o.GetMeta().ID); ok {
		return false
	}
	for i, x := range r.indexes {
		if !x.unique {
			continue
		}
		for _, key := range x.keys(o) {
			taken := false
			for _, f := range r.fresh {
				taken = taken || slices.Contains(x.keys(f), key)
			}
			r.entries[i].Ascend(entry{key: key}, func(at entry) bool {
				taken = taken || at.key == key
				return false
			})
			if taken {
				return false
			}
		}
	}
	return true
}

// settle moves written objects to the trees, for readers that need these.
func (r *rows) settle() {
	fresh := r.fresh
	if len(fresh) == 0 {
		return
	}
	r.fresh = nil
	for _, o := range fresh {
		_ = r.put(o) // cannot fail: add has checked it
	}
}
