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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/leanjson"
	"github.com/shoal-cluster/shoal/cluster/rangejson"
)

// Op is the operation of a Change.
type Op string

// The operations of a Change.
const (
	OpPut    Op = "put"
	OpDelete Op = "delete"
	OpCheck  Op = "check" // OpCheck changes nothing, but makes the transaction fail if the object's version has changed.
)

// Change is the part of a transaction that affects one object. It is valid only while the object has version
// PrevVersion. A PrevVersion of 0 means that the object must not exist.
type Change struct {
	Kind        api.Kind
	Op          Op
	ID          string
	PrevVersion uint64
	Object      json.RawMessage `json:",omitempty"`
}

// resends reports whether the change carries the leader's copy of an unchanged object; see Store.Resend.
func (c Change) resends() bool { return c.Op == OpCheck && len(c.Object) > 0 }

// Txn is one raft entry: it takes effect completely or not at all.
type Txn struct {
	At      time.Time // At is the time on the leader's clock. Apply uses no other clock.
	Changes []Change
}

// encodeTxn returns a Txn encoded as JSON. Each element of texts holds some of the transaction's changes, as
// encoded by encodeChanges.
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

// encodeChanges returns the same JSON as json.Marshal, without the enclosing brackets. Unlike json.Marshal,
// it does not validate and compact the already encoded objects again, which would take longer than all the
// other work.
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

// Tx is a transaction in progress: a writable View that includes its own writes. Only one goroutine may use a
// Tx, and only until the function that received it returns.
type Tx struct {
	View
	base    *View
	changes []Change
	touched map[key]int // touched maps each object to its position in changes. It is nil while there are only a few changes.
	alone   bool        // alone is true while no other code reads the transaction's View.
}

// settle makes the transaction's View safe for concurrent readers.
func (tx *Tx) settle() {
	tx.alone = false
	for i := range kinds {
		if tx.own&(1<<i) != 0 { // Only the tables that this transaction has written to need to be flushed.
			kinds[i].slot(&tx.View).flushFresh()
		}
	}
}

type key struct {
	kind api.Kind
	id   string
}

// Next returns a new transaction that starts from the state that this transaction has reached. This
// transaction must not be changed afterwards, and neither transaction can be committed. Next is used for dry
// runs that show the effect of changes one at a time.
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
	raw, err := tx.encode(o)
	if err != nil {
		return fmt.Errorf("encode %s %s: %w", o.Kind(), o.GetMeta().ID, err)
	}
	tx.record(Change{Kind: o.Kind(), Op: OpPut, ID: o.GetMeta().ID, Object: raw})
	return nil
}

// encode returns an object in JSON.
func (v *View) encode(o api.Object) ([]byte, error) {
	buffer := buffers.Get().(*[]byte)
	defer buffers.Put(buffer)
	text, err := v.appendObject((*buffer)[:0], o)
	*buffer = text
	return bytes.Clone(text), err
}

// maxWithoutRanges is the size above which an object's ports are stored as ranges. That takes a slower encoder.
const maxWithoutRanges = 16 << 10

// appendObject appends the JSON of an object in a form that every manager can read.
func (v *View) appendObject(out []byte, o api.Object) ([]byte, error) {
	isData := o.Kind() == api.KindChunk || o.Kind() == api.KindAuditBlock // These are large, and have no ports.
	if isData || v.DataVersion() < api.Version07 {
		return leanjson.Append(out, o)
	}
	return rangejson.Append(out, o, maxWithoutRanges)
}

// buffers is a pool of buffers for encoding JSON whose length is not known in advance.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

// Delete removes an object. It does nothing if the object does not exist.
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

// Check makes the transaction depend on an object that it has read. If the object changes before the commit,
// the transaction runs again.
func (tx *Tx) Check(o api.Object) {
	k := key{o.Kind(), o.GetMeta().ID}
	if _, ok := tx.find(k); !ok {
		tx.record(Change{Kind: k.kind, Op: OpCheck, ID: k.id})
	}
}

// record adds a change to the transaction. The transaction keeps only the last change of each object,
// together with the version that the object had when the transaction began.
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
	tx.changes = append(tx.changes, c)
	if len(tx.changes) <= fewChanges {
		return
	}
	if tx.touched == nil {
		tx.touched = map[key]int{}
	}
	for i := len(tx.touched); i < len(tx.changes); i++ {
		tx.touched[key{tx.changes[i].Kind, tx.changes[i].ID}] = i
	}
}

// fewChanges is the number of changes up to which a linear search is faster than building a map.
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
		if c.Op == OpPut || c.resends() || c.Op == OpDelete && c.PrevVersion != 0 {
			return true
		}
	}
	return false
}

// Changed iterates over the objects that the transaction has written so far. It yields each object's old
// state (nil if the object is new) and new state (nil if the object is deleted).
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

// Before returns the state without the transaction's changes.
func (tx *Tx) Before() *View { return tx.base }
