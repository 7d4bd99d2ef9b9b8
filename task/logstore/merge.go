package logstore

import (
	"bytes"
	"cmp"
	"container/heap"
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/task/logstream"
)

// aliveInterval is how often a search writes something, so that the manager can tell it from a node that hangs.
const aliveInterval = time.Second

// track is the rest of one task's log in a search. A block is read only when the merge reaches its first line, so
// only tasks that ran at the same time are in memory together.
type track struct {
	task    int // the position in the index
	start   *tailStart
	records []logstream.Record
	blocks  []*block
}

func (t *track) isEmpty() bool { return len(t.records) == 0 && len(t.blocks) == 0 }

func (t *track) nextTime() int64 {
	if len(t.records) > 0 {
		return t.records[0].Time
	}
	return t.blocks[0].First
}

// byTime is a heap of tracks that are not empty.
type byTime []*track

func (b byTime) Len() int      { return len(b) }
func (b byTime) Swap(i, j int) { b[i], b[j] = b[j], b[i] }
func (b *byTime) Push(t any)   { *b = append(*b, t.(*track)) }

func (b byTime) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(b[i].nextTime(), b[j].nextTime()), b[i].task-b[j].task) < 0
}

func (b *byTime) Pop() any {
	last := (*b)[len(*b)-1]
	*b = (*b)[:len(*b)-1]
	return last
}

// writeLines writes the selected lines and the gaps in order of time.
func (x *search) writeLines(ctx context.Context) error {
	if x.Tail != nil {
		together := max(len(x.tracks), 1)
		if x.PerTask {
			together = 1
		}
		for group := range slices.Chunk(x.tracks, together) {
			if err := x.limitToTail(ctx, group); err != nil {
				return err
			}
		}
	}
	slices.SortFunc(x.gaps, func(a, b logstream.Record) int { return cmp.Compare(a.Time, b.Time) })
	queue := byTime(slices.DeleteFunc(append(x.tracks, &track{task: -1, records: x.gaps}), (*track).isEmpty))
	heap.Init(&queue)
	for len(queue) > 0 {
		t := queue[0]
		var err error
		if len(t.records) == 0 {
			err = x.keepAlive(ctx)
			x.readNextBlock(t)
		} else {
			err = logstream.WriteRecord(x.out, t.records[0])
			t.records = t.records[1:]
		}
		switch {
		case err != nil:
			return err
		case t.isEmpty():
			t.records = nil // frees the last block
			heap.Pop(&queue)
		default:
			heap.Fix(&queue, 0)
		}
	}
	return nil
}

func (x *search) readNextBlock(t *track) {
	b := t.blocks[0]
	t.blocks = t.blocks[1:]
	err := x.reader.read(b, func(r logstream.Record) {
		switch {
		case !x.selects(r) || r.Time < t.start.time:
		case r.Time == t.start.time && t.start.skip > 0:
			t.start.skip--
		default:
			r.Task, r.Text = t.task, bytes.Clone(r.Text)
			t.records = append(t.records, r)
		}
	})
	if err != nil {
		t.records = append(t.records, logstream.Record{Task: t.task, Stream: logstream.Gap, Time: b.First, Text: []byte(unreadable(err))})
	}
}

func unreadable(err error) string {
	if errors.Is(err, fs.ErrNotExist) {
		return "some lines were deleted before they could be read"
	}
	return "some stored lines cannot be read: " + err.Error()
}

func (x *search) keepAlive(ctx context.Context) error {
	if time.Since(x.flushed) < aliveInterval {
		return ctx.Err()
	}
	x.flushed = time.Now()
	return errors.Join(logstream.WriteRecord(x.out, logstream.Record{Stream: logstream.Alive}), x.out.Flush())
}
