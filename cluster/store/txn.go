package store

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"shoal/internal/api"
	"shoal/internal/leanjson"
)

// Op is the operation of a Change.
type Op string

// The operations of a Change.
const (
	OpPut    Op = "put"
	OpDelete Op = "delete"
	OpCheck  Op = "check" // changes nothing, but the transaction fails if the version has changed
)

// Change is the part of a transaction for one object. It is valid only while the
// object has version PrevVersion (0: does not exist).
type Change struct {
	Kind        api.Kind
	Op          Op
	ID          string
	PrevVersion uint64
	Object      json.RawMessage `json:",omitempty"`
}

// Txn is one raft entry: it takes effect completely or not at all.
type Txn struct {
	At      time.Time // the leader's clock; Apply uses no other
	Changes []Change
}

// encodeTxn returns a Txn in JSON. Each text has some of its changes, from encodeChanges.
func encodeTxn(at time.Time, texts ...[]byte) []byte {
	size := 64
	for _, text := range texts {
		size += 1 + len(text)
	}
	out := append(make([]byte, 0, size), `{"At":"`...)
	out = append(at.AppendFormat(out, time.RFC3339Nano), `","Changes":[`...)
	for i, text := range texts {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, text...)
	}
	return append(out, "]}"...)
}

// encodeChanges returns what json.Marshal does, without brackets, and without checking and compacting the
// objects again, which takes longer than all the rest.
func encodeChanges(changes []Change) []byte {
	size := 0
	for _, c := range changes {
		size += 96 + len(c.ID) + len(c.Object)
	}
	out := make([]byte, 0, size)
	for i, c := range changes {
		if i > 0 {
			out = append(out, ',')
		}
		out = leanjson.AppendString(append(out, `{"Kind":`...), string(c.Kind))
		out = leanjson.AppendString(append(out, `,"Op":`...), string(c.Op))
		out = leanjson.AppendString(append(out, `,"ID":`...), c.ID)
		out = strconv.AppendUint(append(out, `,"PrevVersion":`...), c.PrevVersion, 10)
		if len(c.Object) > 0 {
			out = append(append(out, `,"Object":`...), c.Object...)
		}
		out = append(out, '}')
	}
	return out
}

// ErrConflict means that another transaction changed the same objects first. Update
// then runs its function again, and returns ErrConflict only after too many
// attempts.
var ErrConflict = fmt.Errorf("changed by another request in the meantime: %w", errdefs.ErrConflict)

// Tx is a transaction in progress: a writable View that includes its own writes.
// Only one goroutine may use it, until the function that received it returns.
type Tx struct {
	View
	base    *View
	changes []Change
	touched map[key]int // index into changes; nil while they are few
	alone   bool        // nobody else reads its View yet
}

// settle makes the View safe for several readers.
func (tx *Tx) settle() {
	tx.alone = false
	for _, t := range tx.tables() {
		(*t).settle()
	}
}

type key struct {
	kind api.Kind
	id   string
}

// Next returns a transaction on the state that this one has reached, and that must not change
// any more. Neither can be committed then: it shows what changes would lead to, one by one.
func (tx *Tx) Next() *Tx {
	tx.settle()
	return &Tx{View: *tx.copy(), base: &tx.View}
}

// Put adds or replaces an object. The commit sets its Meta, except for the ID.
func (tx *Tx) Put(o api.Object) error {
	t, err := tx.writable(o.Kind())
	if err != nil {
		return err
	}
	if o.GetMeta().ID == "" {
		return fmt.Errorf("%s without ID", o.Kind())
	}
	put := t.put
	if tx.alone {
		put = t.add
	}
	if err := put(o); err != nil {
		return err
	}
	raw, err := encode(o)
	if err != nil {
		return fmt.Errorf("encode %s %s: %w", o.Kind(), o.GetMeta().ID, err)
	}
	tx.record(Change{Kind: o.Kind(), Op: OpPut, ID: o.GetMeta().ID, Object: raw})
	return nil
}

// encode returns an object in JSON.
func encode(o api.Object) ([]byte, error) {
	buffer := buffers.Get().(*[]byte)
	defer buffers.Put(buffer)
	text, err := leanjson.Append((*buffer)[:0], o)
	*buffer = text
	return bytes.Clone(text), err
}

// buffers are for texts whose length is not known before they are written.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

// Delete removes an object. If that does not exist, it does nothing.
func (tx *Tx) Delete(kind api.Kind, id string) error {
	t, err := tx.writable(kind)
	if err != nil {
		return err
	}
	if _, ok := t.get(id); !ok {
		return nil
	}
	t.remove(id)
	tx.record(Change{Kind: kind, Op: OpDelete, ID: id})
	return nil
}

// Check makes the transaction depend on an object that it has read: if that changes
// before the commit, the transaction runs again.
func (tx *Tx) Check(o api.Object) {
	k := key{o.Kind(), o.GetMeta().ID}
	if _, ok := tx.find(k); !ok {
		tx.record(Change{Kind: k.kind, Op: OpCheck, ID: k.id})
	}
}

// record keeps one change per object: the last one, with the version that the
// object had when the transaction began.
func (tx *Tx) record(c Change) {
	if t, err := tx.base.table(c.Kind); err == nil {
		if o, ok := t.get(c.ID); ok {
			c.PrevVersion = o.GetMeta().Version
		}
	}
	if i, ok := tx.find(key{c.Kind, c.ID}); ok {
		tx.changes[i] = c
		return
	}
	if tx.changes = append(tx.changes, c); len(tx.changes) <= fewChanges {
		return
	}
	if tx.touched == nil {
		tx.touched = map[key]int{}
	}
	for i := len(tx.touched); i < len(tx.changes); i++ {
		tx.touched[key{tx.changes[i].Kind, tx.changes[i].ID}] = i
	}
}

// fewChanges are searched faster than a map is made.
const fewChanges = 8

// find returns the position of an object's change.
func (tx *Tx) find(k key) (i int, ok bool) {
	if tx.touched != nil {
		i, ok = tx.touched[k]
		return i, ok
	}
	i = slices.IndexFunc(tx.changes, func(c Change) bool { return c.ID == k.id && c.Kind == k.kind })
	return i, i >= 0
}

// writes reports whether a commit would change anything.
func (tx *Tx) writes() bool {
	for _, c := range tx.changes {
		if c.Op == OpPut || c.Op == OpDelete && c.PrevVersion != 0 {
			return true
		}
	}
	return false
}

// Changed iterates over the objects that the transaction writes so far: as they were, nil
// if new, and as they will be, nil if deleted.
func (tx *Tx) Changed() iter.Seq2[api.Object, api.Object] {
	return func(yield func(was, is api.Object) bool) {
		for _, c := range tx.changes {
			if c.Op == OpCheck {
				continue
			}
			var was, is api.Object
			if t, err := tx.base.table(c.Kind); err == nil {
				was, _ = t.get(c.ID)
			}
			if t, err := tx.table(c.Kind); err == nil {
				is, _ = t.get(c.ID)
			}
			if (was != nil || is != nil) && !yield(was, is) {
				return
			}
		}
	}
}
