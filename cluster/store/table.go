package store

import (
	"fmt"
	"iter"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Index is a secondary index of a table: Keys returns the keys of an object. A
// unique index refuses a second object with the same key.
type Index[T api.Object] struct {
	Name   string
	Unique bool
	Keys   func(T) []string
}

// Table holds the objects of one kind, in order of ID, with their indexes. It is only a typed wrapper around
// rows. Otherwise the compiler would instantiate the B-tree code for each kind, in every package.
type Table[T api.Object] struct{ slot }

// slot is the untyped content of a Table: the stored objects and an optional filter.
type slot struct {
	*rows
	see func(api.Object) bool // see is a filter that hides objects from readers, or nil if nothing is hidden; see View.Only.
}

func (t *Table[T]) hidden(o api.Object) bool { return t.see != nil && !t.see(o) }

// Get returns the object with this full ID.
func (t *Table[T]) Get(id string) (T, bool) {
	o, ok := t.get(id)
	if !ok || t.hidden(o) {
		var none T
		return none, false
	}
	return o.(T), true
}

// Len returns the number of objects, including the objects that View.Only hides.
func (t *Table[T]) Len() int { return t.count() }

// All iterates over the objects in order of ID.
func (t *Table[T]) All() iter.Seq[T] { return t.Prefix("") }

// Prefix iterates over the objects whose ID begins with p.
func (t *Table[T]) Prefix(p string) iter.Seq[T] {
	return func(yield func(T) bool) {
		t.flushFresh()
		t.byID.Ascend(p, func(id string, o api.Object) bool {
			return strings.HasPrefix(id, p) && (t.hidden(o) || yield(o.(T)))
		})
	}
}

// By iterates over the objects with this key in an index, in order of ID. It panics
// if there is no such index.
func (t *Table[T]) By(index, key string) iter.Seq[T] {
	i := t.index(index)
	return func(yield func(T) bool) {
		t.by(i, key, func(o api.Object) bool { return t.hidden(o) || yield(o.(T)) })
	}
}

// One returns the first object, in order of ID, with this key in an index.
func (t *Table[T]) One(index, key string) (T, bool) {
	var found T
	ok := false
	t.by(t.index(index), key, func(o api.Object) bool {
		if ok = !t.hidden(o); ok {
			found = o.(T)
		}
		return !ok
	})
	return found, ok
}

func (r *rows) index(name string) int {
	for i := range r.indexes {
		if r.indexes[i].name == name {
			return i
		}
	}
	panic(fmt.Sprintf("store: table %s has no index %q", r.kind, name))
}

// Keys iterates over the distinct keys of an index, in order. Its cost does not depend on how many objects
// share a key. It panics if there is no such index.
func (t *Table[T]) Keys(index string) iter.Seq[string] {
	i := t.index(index)
	return func(yield func(string) bool) {
		t.flushFresh()
		e := t.entries[i]
		for from, more := "", true; more; {
			more = false
			e.Ascend(entry{key: from}, func(at entry) bool {
				from, more = at.key+"\x00", yield(at.key) // Appending a zero byte gives the smallest string that sorts after the key.
				return false
			})
		}
	}
}

// KeysFrom iterates over the keys of an index in lexical order, starting at the key from. It yields each key
// with the ID of its object.
func (t *Table[T]) KeysFrom(index, from string) iter.Seq2[string, string] {
	i := t.index(index)
	return func(yield func(key, id string) bool) {
		t.flushFresh()
		t.entries[i].Ascend(entry{key: from}, func(e entry) bool { return yield(e.key, e.id) })
	}
}
