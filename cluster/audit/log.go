package audit

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Query is a filter for audit log entries. The zero value selects all entries.
type Query struct {
	Since, Until time.Time
	User, Stack  string
	Refused      bool   // select only denied requests
	After        uint64 // select only entries with a number higher than this
	Before       uint64 // select only entries with a number lower than this; 0 means no limit
	Last         int    // select only this many of the newest entries; 0 means no limit
}

func (q *Query) matches(e *api.AuditEntry) bool {
	return e.Number > q.After && (q.Before == 0 || e.Number < q.Before) && !e.Time.Before(q.Since) && (q.Until.IsZero() || e.Time.Before(q.Until)) &&
		(q.User == "" || q.User == e.User || q.User == e.Person) &&
		(q.Stack == "" || q.Stack == e.Stack) && (!q.Refused || e.Refused != "")
}

// Read returns the audit log entries that match a query as lines of JSON, oldest first. It also returns the
// number of the newest entry in the whole log. Entries that are not yet in a block have no hash.
func Read(v *store.View, q Query) (found []Line, newest uint64, err error) {
	blocks := blocksOf(v)
	newest = end(blocks).number
	fresh, err := freshLines(v, newest)
	if err != nil {
		return nil, 0, err
	}
	newest += uint64(len(fresh))
	out, err := q.pick(nil, fresh)
	for _, b := range slices.Backward(blocks) {
		if err != nil || q.full(out) || b.Last <= q.After {
			break
		}
		if b.Until.Before(q.Since) || q.Before > 0 && b.First >= q.Before {
			continue
		}
		var all []Line
		if all, err = lines(b); err == nil {
			out, err = q.pick(out, all)
		}
	}
	slices.Reverse(out)
	return out, newest, err
}

func (q *Query) full(found []Line) bool { return q.Last > 0 && len(found) >= q.Last }

// pick appends the lines that match the query to found, newest first.
func (q *Query) pick(found, from []Line) ([]Line, error) {
	for _, l := range slices.Backward(from) {
		if q.full(found) {
			break
		}
		var e api.AuditEntry
		if err := json.Unmarshal(l.JSON, &e); err != nil {
			return found, err
		}
		if q.matches(&e) {
			found = append(found, l)
		}
	}
	return found, nil
}

// freshLines returns the audit log entries that are not yet in a block, with the numbers that they will be given.
func freshLines(v *store.View, number uint64) ([]Line, error) {
	var out []Line
	for _, a := range fresh(v) {
		for _, e := range a.Entries {
			number++
			e.Number, e.Time = number, entryTime(a, &e)
			raw, err := json.Marshal(&e)
			if err != nil {
				return nil, err
			}
			out = append(out, Line{number, raw})
		}
	}
	return out, nil
}

// fresh returns the Audit objects whose entries are not yet in a block, in commit order. Later transactions
// always sort after earlier ones, so an entry's number is fixed even before the entry is in a block.
func fresh(v *store.View) []*api.Audit {
	return slices.SortedFunc(v.Audits.All(), func(a, b *api.Audit) int {
		return cmp.Or(cmp.Compare(a.Version, b.Version), cmp.Compare(a.ID, b.ID))
	})
}

// entryTime returns the time that the originating node recorded in an audit log entry. If the entry has no
// time, it returns the time when the entry was committed.
func entryTime(a *api.Audit, e *api.AuditEntry) time.Time {
	if e.Time.IsZero() {
		return a.CreatedAt
	}
	return e.Time
}

// after returns the audit log entries with a number higher than the given number. It returns only entries
// from the first block that contains any.
func after(v *store.View, number uint64) ([]Line, error) {
	for _, b := range blocksOf(v) {
		if b.Last <= number || count(b) == 0 {
			continue
		}
		all, err := lines(b)
		return slices.DeleteFunc(all, func(l Line) bool { return l.Number <= number }), err
	}
	return nil, nil
}

// Record adds entries to the audit log, in the same transaction as the change that they describe.
func Record(tx *store.Tx, entries []api.AuditEntry) error {
	if len(entries) == 0 || !On(&tx.View) {
		return nil
	}
	// The IDs increase with time, so that the next block takes its entries from one end of the store's tree.
	a := &api.Audit{Meta: api.Meta{ID: strconv.FormatInt(time.Now().UnixMicro(), 36) + api.NewID()[:12]}}
	for _, e := range entries {
		a.Entries = append(a.Entries, shorten(e))
	}
	return tx.Put(a)
}

// RecordBatch adds a batch from a node's Collector to the audit log. All entries are attributed to that node,
// so a node cannot write entries in the name of another node.
func RecordBatch(tx *store.Tx, node string, batch []api.AuditEntry) error {
	if len(batch) > maxBatch {
		return errdefs.ErrInvalidArgument.WithMessage("too many audit log entries in one batch")
	}
	batch = slices.Clone(batch)
	for i := range batch {
		if e := &batch[i]; e.Node != node {
			e.From, e.Node = cmp.Or(e.From, e.Node), node // Another manager forwarded the request to this node.
		}
	}
	return Record(tx, batch)
}
