package store

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/tidwall/btree"

	"shoal/internal/api"
	"shoal/internal/leanjson"
)

// rows is a table for code that knows the kind of object only at run time.
type rows struct {
	kind    api.Kind
	blank   func() api.Object // a new object of the kind
	byID    *btree.Map[string, api.Object]
	indexes []index
	entries []*btree.BTreeG[entry] // per index

	fresh map[string]api.Object // of a transaction, by ID: objects that are not in the trees yet, see add

	borrowed bool        // the trees are those of the original, see copy
	copying  *sync.Mutex // held while trees are copied, which changes bookkeeping in them; one for all copies
}

type index struct {
	name   string
	unique bool
	keys   func(api.Object) []string
}

// entry is the ID of an object under one of its keys in an index. Both strings are the
// object's own, so an entry costs no memory besides its place in the tree. It does not
// have the object: most changes of an object leave its keys as they are, and then write
// no index.
type entry struct{ key, id string }

func (e entry) before(o entry) bool {
	if c := strings.Compare(e.key, o.key); c != 0 {
		return c < 0
	}
	return e.id < o.id
}

// degree keeps the nodes of the trees small: every transaction copies those that it
// writes, and the tasks of a service are all over the tree.
const degree = 16

func newRows(kind api.Kind, blank func() api.Object, indexes []index) *rows {
	r := &rows{kind: kind, blank: blank, byID: btree.NewMap[string, api.Object](degree), indexes: indexes, copying: new(sync.Mutex)}
	for range indexes {
		r.entries = append(r.entries, btree.NewBTreeGOptions(entry.before, btree.Options{NoLocks: true, Degree: degree}))
	}
	return r
}

// copy returns a copy for writing, which shares all nodes that it does not change. The
// original must not be written any more.
func (r *rows) copy() *rows {
	c := *r
	c.fresh, c.borrowed = nil, true
	return &c
}

// ownTrees must precede each change of the trees. Many transactions need none, see add.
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
		return fmt.Errorf("a %s does not go into the table of %s objects", o.Kind(), r.kind)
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
		for _, key := range had {
			if !slices.Contains(keys, key) {
				r.entries[i].Delete(entry{key, id})
			}
		}
		for _, key := range keys {
			if !slices.Contains(had, key) {
				r.entries[i].Set(entry{key, id})
			}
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

// by calls yield with the objects that have a key in an index, in order of ID, until it
// returns false.
func (r *rows) by(i int, key string, yield func(api.Object) bool) {
	r.settle()
	r.entries[i].Ascend(entry{key: key}, func(at entry) bool {
		if at.key != key {
			return false
		}
		o, _ := r.byID.Get(at.id)
		return yield(o)
	})
}

func (r *rows) remove(id string) {
	r.settle()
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
	if err := leanjson.Unmarshal(raw, o); err != nil {
		return nil, fmt.Errorf("decode %s: %w", r.kind, err)
	}
	return o, nil
}
