package wal

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// Followers need the most recently written log entries, and a restart reads all entries in order. The cache
// therefore holds the newest entries, up to these limits, and the entries of the most recently read record.
const (
	recentEntries = 512
	recentSize    = 1 << 20
)

// recent is a cache of log entries. It is guarded by the store's lock, which readers also hold.
type recent struct {
	newest []raft.Log // newest holds consecutive entries, ending with the last entry of the log.
	size   int        // size is the total size of the data of the entries in newest.

	reading sync.Mutex
	from    frame
	// entries holds the log entries of the most recently read record. The from field has that record's
	// location in the file.
	entries []raft.Log
}

func (r *recent) add(entries []*raft.Log) {
	for _, e := range entries {
		r.newest = append(r.newest, *e)
		r.size += len(e.Data)
	}
	for len(r.newest) > recentEntries || r.size > recentSize {
		r.size -= len(r.newest[0].Data)
		// Clear the element to free its data, because the backing array stays in memory until the slice outgrows it.
		r.newest[0] = raft.Log{}
		r.newest = r.newest[1:]
	}
}

func (r *recent) get(index uint64, e *raft.Log) bool {
	if len(r.newest) == 0 || index < r.newest[0].Index {
		return false
	}
	*e = r.newest[index-r.newest[0].Index]
	return true
}

// keep drops cached entries that were removed from the log.
func (r *recent) keep(left indexes) {
	from, to := 0, len(r.newest)
	for from < to && !left.has(r.newest[from].Index) {
		r.size -= len(r.newest[from].Data)
		from++
	}
	for from < to && !left.has(r.newest[to-1].Index) {
		to--
		r.size -= len(r.newest[to].Data)
	}
	r.newest = slices.Clone(r.newest[from:to])
}

// forgetRead drops the cached record. It is called when a new log file has replaced the file that the record
// was read from.
func (r *recent) forgetRead() { r.from, r.entries = frame{}, nil }

// read returns the entries of a record.
func (r *recent) read(f *file, in frame) ([]raft.Log, error) {
	r.reading.Lock()
	defer r.reading.Unlock()
	if r.entries != nil && r.from == in {
		return r.entries, nil
	}
	record, err := f.read(in)
	if err != nil {
		return nil, err
	}
	var out []raft.Log
	err = eachChange(record, func(kind byte, b []byte) error {
		if kind != changeEntry {
			return nil
		}
		e, err := decodeEntry(b)
		out = append(out, e)
		return err
	})
	if err == nil {
		r.from, r.entries = in, out
	}
	return out, err
}
