package wal

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"sort"
)

// indexes is a range of log entry indexes. Both fields are 0 if the range is empty.
type indexes struct{ first, last uint64 }

func (r indexes) has(index uint64) bool { return r.last > 0 && r.first <= index && index <= r.last }

// follows reports whether an entry with this index may be appended to the log. An empty log accepts any index
// above 0.
func (r indexes) follows(index uint64) bool { return index > 0 && (r.last == 0 || index == r.last+1) }

// frame is the location in the log file of a record that contains log entries.
type frame struct {
	first uint64 // first is the index of the record's first entry.
	at    int64
	size  uint32 // size is the size of the record in bytes.
}

// content is the state that results from applying all records of a log file.
type content struct {
	entries indexes
	frames  []frame // frames covers all current entries, and may also cover some deleted entries.
	stable  map[string][]byte
}

// apply updates the content with the changes in a record.
func (c *content) apply(record []byte, in frame) error {
	return eachChange(record, func(kind byte, b []byte) error {
		switch kind {
		case changeEntry:
			e, err := decodeEntry(b)
			if err != nil {
				return err
			}
			if !c.entries.follows(e.Index) {
				return fmt.Errorf("log entries are not consecutive: entry %d follows entry %d", e.Index, c.entries.last)
			}
			c.append(e.Index, e.Index, in)
		case changeRange:
			if len(b) != 16 {
				return errors.New("a record for a range of log entries has the wrong length")
			}
			r := indexes{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
			if r != (indexes{}) && (r.first > r.last || !c.entries.has(r.first) || !c.entries.has(r.last)) {
				return fmt.Errorf("a record says to keep entries %d to %d, but the log has entries %d to %d", r.first, r.last, c.entries.first, c.entries.last)
			}
			c.keep(r)
		case changeStable:
			c.stable = map[string][]byte{}
			return json.Unmarshal(b, &c.stable)
		default:
			return fmt.Errorf("unknown kind of change %d", kind)
		}
		return nil
	})
}

// append adds log entries that directly follow the current last entry.
func (c *content) append(first, last uint64, in frame) {
	if n := len(c.frames); n == 0 || c.frames[n-1].at != in.at {
		in.first = first
		c.frames = append(c.frames, in)
	}
	if c.entries.first == 0 {
		c.entries.first = first
	}
	c.entries.last = last
}

// keep removes all log entries outside the given range.
func (c *content) keep(r indexes) {
	c.entries = r
	if r.last == 0 {
		c.frames = nil
		return
	}
	from, to := c.find(r.first), c.find(r.last)
	c.frames = c.frames[from : to+1]
}

// find returns the position in frames of the frame that contains the given entry.
func (c *content) find(index uint64) int {
	return sort.Search(len(c.frames), func(i int) bool { return c.frames[i].first > index }) - 1
}

// used returns the total size in bytes of the frames that are still in use.
func (c *content) used() int64 {
	var sum int64
	for _, f := range c.frames {
		sum += frameLength(f.size)
	}
	return sum
}
