package store

import (
	"fmt"
	"iter"
	"strings"

	"shoal/internal/api"
)

// Index is a secondary index of a table: Keys returns the keys of an object. A
// unique index refuses a second object with the same key.
type Index[T api.Object] struct {
	Name   string
	Unique bool
	Keys   func(T) []string
}

// Table has the objects of one kind, in order of ID, with their indexes. It only adds the
// type: the compiler would otherwise copy the trees for each kind, into every package.
type Table[T api.Object] struct {
	*rows
	see func(api.Object) bool // hides objects from readers; nil for none, see View.Only
}

func newTable[E any, T interface {
	*E
	api.Object
}](kind api.Kind, indexes ...Index[T]) Table[T] {
	untyped := make([]index, len(indexes))
	for i, x := range indexes {
		untyped[i] = index{x.Name, x.Unique, func(o api.Object) []string { return x.Keys(o.(T)) }}
	}
	return Table[T]{rows: newRows(kind, func() api.Object { return T(new(E)) }, untyped)}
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

// Len returns the number of objects, with those that View.Only hides.
func (t *Table[T]) Len() int { return t.count() }

// All iterates over the objects in order of ID.
func (t *Table[T]) All() iter.Seq[T] { return t.Prefix("") }

// Prefix iterates over the objects whose ID begins with p.
func (t *Table[T]) Prefix(p string) iter.Seq[T] {
	return func(yield func(T) bool) {
		t.settle()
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
