package store

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A snapshot is a stream of JSON values: a header, every object, and an end marker with the number of
// objects, which makes a truncated snapshot detectable. Objects are written one at a time, so the format does
// not limit the size of the cluster.

// snapshotFormat is the version of the snapshot format. It must be incremented whenever older releases would
// be unable to read a snapshot.
const snapshotFormat = 1

type snapshotHeader struct {
	Format int
	Index  uint64
}

type snapshotLine struct {
	Kind   api.Kind        `json:",omitempty"`
	Object json.RawMessage `json:",omitempty"`
	End    bool            `json:",omitempty"`
	Count  int             `json:",omitempty"`
}

// Snapshot returns the current state, to be written later and concurrently with
// further changes.
func (s *Store) Snapshot() (io.WriterTo, error) { return s.View(), nil }

// WriteTo writes the view as a snapshot.
func (v *View) WriteTo(w io.Writer) (int64, error) {
	c := &counter{w: w}
	b := bufio.NewWriter(c)
	enc := json.NewEncoder(b)
	if err := enc.Encode(snapshotHeader{Format: snapshotFormat, Index: v.Index}); err != nil {
		return c.n, fmt.Errorf("write snapshot: %w", err)
	}
	count := 0
	var line []byte
	for o := range v.Objects() {
		var err error
		line = append(append(append(line[:0], lineKind...), o.Kind()...), lineObject...)
		if line, err = v.appendObject(line, o); err == nil {
			line = append(line, lineEnd...)
			_, err = b.Write(line)
		}
		if err != nil {
			return c.n, fmt.Errorf("write snapshot: %w", err)
		}
		count++
	}
	if err := enc.Encode(snapshotLine{End: true, Count: count}); err != nil {
		return c.n, fmt.Errorf("write snapshot: %w", err)
	}
	if err := b.Flush(); err != nil {
		return c.n, fmt.Errorf("write snapshot: %w", err)
	}
	return c.n, nil
}

// SnapshotBuffer is the size of the buffer through which Restore reads. If Restore gets a bufio.Reader of this size, what
// follows the snapshot stays in that reader.
const SnapshotBuffer = 64 << 10

// Restore replaces the whole state by a snapshot. If the snapshot is incomplete or
// invalid, the state does not change.
func (s *Store) Restore(r io.Reader) error {
	v, err := readSnapshot(r)
	if err != nil {
		return fmt.Errorf("read snapshot: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.live = v
	clear(s.specVersions)
	s.view.Store(nil)
	s.notifyAll()
	return nil
}

// A snapshotLine with an object is encoded and decoded in parts, because JSON's decoder would
// parse the object three times.
const (
	lineKind   = `{"Kind":"`
	lineObject = `","Object":`
	lineEnd    = "}\n"

	lastLine = `{"End":`
)

// decodeAtOnce is how many lines of a snapshot each processor decodes before they are
// added to the state.
const decodeAtOnce = 256

func readSnapshot(r io.Reader) (*View, error) {
	lines := bufio.NewReaderSize(r, SnapshotBuffer)
	head, err := nextLine(lines, nil)
	if err != nil {
		return nil, err
	}
	var h snapshotHeader
	if err := json.Unmarshal(head, &h); err != nil {
		return nil, err
	}
	if h.Format != snapshotFormat {
		return nil, fmt.Errorf("the snapshot has format %d, but this version of shoal reads only format %d", h.Format, snapshotFormat)
	}
	v := newView()
	v.Index = h.Index
	batch := make([]snapshotItem, decodeAtOnce*runtime.GOMAXPROCS(0))
	for count := 0; ; {
		read := 0
		// Stop at the end marker, because a further read might block forever.
		for last := false; read < len(batch) && err == nil && !last; {
			if batch[read].line, err = nextLine(lines, batch[read].line[:0]); err == nil {
				last = bytes.HasPrefix(batch[read].line, []byte(lastLine))
				read++
			}
		}
		v.decodeItems(batch[:read])
		for i := range batch[:read] {
			item := &batch[i]
			if item.err != nil {
				return nil, item.err
			}
			if item.table == nil {
				if item.count != count {
					return nil, fmt.Errorf("the snapshot contains %d objects instead of %d", count, item.count)
				}
				return v, nil
			}
			v.share(item.object)
			if err := item.table.put(item.object); err != nil {
				return nil, err
			}
			count++
		}
		if err != nil {
			return nil, err
		}
	}
}

// nextLine appends the next line of a snapshot to a buffer. Every line of a snapshot must end with a newline.
func nextLine(r *bufio.Reader, to []byte) ([]byte, error) {
	for {
		part, err := r.ReadSlice('\n')
		to = append(to, part...)
		switch {
		case err == nil:
			return to, nil
		case errors.Is(err, io.EOF):
			return to, io.ErrUnexpectedEOF
		case !errors.Is(err, bufio.ErrBufferFull):
			return to, err
		}
	}
}

// snapshotItem is one line of a snapshot and its decoded content: either an object for a table, or the end
// marker with the number of objects.
type snapshotItem struct {
	line   []byte
	table  *rows // table is nil for the end marker.
	object api.Object
	count  int
	err    error
}

// decodeItems decodes snapshot lines in parallel on all CPUs.
func (v *View) decodeItems(items []snapshotItem) {
	var work sync.WaitGroup
	for part := range slices.Chunk(items, decodeAtOnce) {
		work.Go(func() {
			for i := range part {
				part[i].err = part[i].decode(v)
			}
		})
	}
	work.Wait()
}

func (i *snapshotItem) decode(v *View) (err error) {
	i.table = nil
	kind, object, _ := bytes.Cut(i.line, []byte(lineObject))
	if kind, ok := bytes.CutPrefix(kind, []byte(lineKind)); ok {
		if i.table, err = v.table(api.Kind(kind)); err != nil {
			return err
		}
		i.object, err = i.table.decode(bytes.TrimSuffix(object, []byte(lineEnd)))
		return err
	}
	var end snapshotLine
	if err := json.Unmarshal(i.line, &end); err != nil {
		return err
	}
	if !end.End {
		return errors.New("a line of the snapshot is neither an object nor the end marker")
	}
	i.count = end.Count
	return nil
}

// counter counts the bytes written, because io.WriterTo must return their number.
type counter struct {
	w io.Writer
	n int64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}
