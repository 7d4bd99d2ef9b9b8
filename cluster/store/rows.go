package store

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/tidwall/btree"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/sets"
	"github.com/shoal-cluster/shoal/cluster/rangejson"
)

// rows is an untyped table, for code that knows the kind of object only at run time.
type rows struct {
	kind    api.Kind
	blank   func() api.Object // blank returns a new, empty object of the table's kind.
	byID    *btree.Map[string, api.Object]
	indexes []index
	entries []*btree.BTreeG[entry] // entries holds one B-tree per index.

	// fresh holds the objects that a transaction has written but that are not in the B-trees yet, by ID; see add.
	fresh map[string]api.Object

	borrowed bool // borrowed is true while the B-trees are still shared with the original table; see copy.
	// copying is held while B-trees are copied, because copying modifies their internal bookkeeping. All
	// copies of a table share this mutex.
	copying *sync.Mutex
}

type index struct {
	name   string
	unique bool
	keys   func(api.Object) []string
}

// entry is an index entry: one of an object's keys, and the object's ID. Both strings are shared with the
// object, so an entry needs no memory beyond its slot in the B-tree. An entry does not point to the object,
// because most updates leave an object's keys unchanged, and such updates then do not have to write to any
// index.
type entry struct{ key, id string }

func (e entry) before(o entry) bool {
	if c := strings.Compare(e.key, o.key); c != 0 {
		return c < 0
	}
	return e.id < o.id
}

// degree is the degree of the B-trees. It keeps tree nodes small, because every transaction copies the nodes
// that it writes to, and the tasks of one service are spread over the whole tree.
const degree = 16

func newRows(kind api.Kind, blank func() api.Object, indexes []index) *rows {
	r := &rows{kind: kind, blank: blank, byID: btree.NewMap[string, api.Object](degree), indexes: indexes, copying: new(sync.Mutex)}
	for range indexes {
		r.entries = append(r.entries, btree.NewBTreeGOptions(entry.before, btree.Options{NoLocks: true, Degree: degree}))
	}
	return r
}

// copy returns a writable copy of the table, which shares all unmodified B-tree nodes with the original. The
// original must not be written to afterwards.
func (r *rows) copy() *rows {
	c := *r
	c.fresh, c.borrowed = nil, true
	return &c
}

// ownTrees makes private copies of shared B-trees, and must be called before each change to the trees. Many
// transactions never change the trees; see add.
func (r *rows) ownTrees() {
	if !r.borrowed {
		return
	}
	r.copying.Lock()
	defer r.copying.Unlock()
	r.byID, r.entries, r.borrowed = r.byID.Copy(), slices.Clone(r.entries), false
	for i, e := range r.entries {
		r.entries[i] = e.Copy()
	}
}

func (r *rows) get(id string) (api.Object, bool) {
	if o, ok := r.fresh[id]; ok {
		return o, true
	}
	return r.byID.Get(id)
}

// put adds or replaces an object. It returns an error if another object has the
// same unique key.
func (r *rows) put(o api.Object) error {
	if o.Kind() != r.kind {
		return fmt.Errorf("cannot store a %s in the table of %s objects", o.Kind(), r.kind)
	}
	id := o.GetMeta().ID
	for i := range r.indexes {
		if !r.indexes[i].unique {
			continue
		}
		for _, key := range r.indexes[i].keys(o) {
			if other := r.first(i, key); other != nil && other.GetMeta().ID != id {
				return fmt.Errorf("%s %s %q: %w", r.kind, r.indexes[i].name, key, errdefs.ErrAlreadyExists)
			}
		}
	}
	r.ownTrees()
	old, replaced := r.byID.Set(id, o)
	for i := range r.indexes {
		var had []string
		keys := r.indexes[i].keys(o)
		if replaced {
			had = r.indexes[i].keys(old)
		}
		if slices.Equal(had, keys) {
			continue
		}
		if len(had) > 0 {
			had, keys = sets.Without(had, keys), sets.Without(keys, had)
		}
		for _, key := range had {
			r.entries[i].Delete(entry{key, id})
		}
		for _, key := range keys {
			r.entries[i].Set(entry{key, id})
		}
	}
	return nil
}

// first returns the first object with a key in an index; nil if there is none.
func (r *rows) first(i int, key string) (found api.Object) {
	r.by(i, key, func(o api.Object) bool {
		found = o
		return false
	})
	return found
}

// by calls yield for each object that has the given key in an index, in order of ID, until yield returns false.
func (r *rows) by(i int, key string, yield func(api.Object) bool) {
	if n := len(r.fresh); n > 0 && n <= maxFresh && !r.mayHaveKey(i, key) {
		return // Most lookups after a write find nothing, and are not worth the copies of B-tree nodes.
	}
	r.flushFresh()
	r.entries[i].Ascend(entry{key: key}, func(at entry) bool {
		if at.key != key {
			return false
		}
		o, _ := r.byID.Get(at.id)
		return yield(o)
	})
}

func (r *rows) remove(id string) {
	r.flushFresh()
	r.ownTrees()
	old, ok := r.byID.Delete(id)
	if !ok {
		return
	}
	for i := range r.indexes {
		for _, key := range r.indexes[i].keys(old) {
			r.entries[i].Delete(entry{key, id})
		}
	}
}

func (r *rows) decode(raw []byte) (api.Object, error) {
	o := r.blank()
	if err := rangejson.Unmarshal(raw, o); err != nil {
		return nil, fmt.Errorf("decode %s: %w", r.kind, err)
	}
	return o, nil
}
