package logstore

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/logstream"
)

// search is one query in progress.
type search struct {
	api.LogQuery
	reader       blockReader
	out          *bufio.Writer
	flushed      time.Time
	since, until int64
	index        api.LogIndex
	tracks       []*track
	gaps         []logstream.Record
}

// snapshot is the state of a service's log at the start of a search.
type snapshot struct {
	serviceRecord
	segments []segment
}

func (s *Store) snapshots() (all []snapshot) {
	s.lock()
	defer s.mu.Unlock()
	for _, v := range s.services {
		all = append(all, snapshot{v.serviceRecord, slices.Clone(v.segments)})
	}
	slices.SortFunc(all, func(a, b snapshot) int { return strings.Compare(a.ID, b.ID) })
	return all
}

// search writes the answer to a query. The map live has the tasks that have a container, and says for each whether
// the store is behind the engine.
func (s *Store) search(ctx context.Context, q api.LogQuery, live map[string]bool, w io.Writer) error {
	grep, err := logstream.NewGrep(q.Grep)
	if err != nil {
		return err
	}
	x := &search{LogQuery: q, reader: blockReader{grep: grep}, out: bufio.NewWriterSize(w, 32<<10), until: math.MaxInt64}
	x.Tasks = slices.Sorted(slices.Values(q.Tasks))
	// Unlike UnixNano, Sub does not overflow for distant times.
	x.since = int64(q.Since.Sub(time.Unix(0, 0)))
	if !q.Until.IsZero() {
		x.until = int64(q.Until.Sub(time.Unix(0, 0)))
	}
	for _, v := range s.snapshots() {
		if q.List {
			x.index.Services = append(x.index.Services, v.LoggedService)
		}
		if slices.Contains(q.Services, v.ID) || slices.Contains(q.TaskServices, v.ID) || q.List && len(q.Tasks)+len(q.Slots) > 0 {
			x.addService(v, live)
		}
	}
	if err := json.NewEncoder(x.out).Encode(x.index); err != nil {
		return err
	}
	if !q.List {
		if err := x.writeLines(ctx); err != nil {
			return err
		}
	}
	return x.out.Flush()
}

// addService adds the selected tasks of a service to the index, and marks the gaps in their logs.
func (x *search) addService(v snapshot, live map[string]bool) {
	isWhole := slices.Contains(x.Services, v.ID)
	mark := func(at int64, format string, args ...any) {
		x.addGap(len(x.index.Tasks), at, fmt.Sprintf(format, args...))
		x.index.Tasks = append(x.index.Tasks, api.LoggedTask{ServiceID: v.ID, Name: v.Name})
	}
	var order []string
	byTask := map[string][]*block{}
	for _, g := range v.segments {
		if g.size == 0 {
			continue
		}
		blocks, err := g.blocks()
		if err != nil {
			mark(g.modified.UnixNano(), "%s", unreadable(err))
		}
		for _, b := range blocks {
			if byTask[b.Task] == nil {
				order = append(order, b.Task)
			}
			byTask[b.Task] = append(byTask[b.Task], b)
		}
	}
	isCut := isWhole
	for _, id := range order {
		blocks := byTask[id]
		if !isWhole && !x.selectsTask(blocks[0]) {
			continue
		}
		behind, hasContainer := live[id]
		if x.PerTask && hasContainer && (behind || !blocks[0].Start) {
			continue // The engine may have more of this task's last lines. The manager asks it for tasks that are not in the index.
		}
		isCut = isCut || !blocks[0].Start
		last := blocks[len(blocks)-1]
		blocks = slices.DeleteFunc(blocks, func(b *block) bool { return b.Last < x.since || b.First > x.until })
		if len(blocks) > 0 || hasContainer {
			x.addTask(api.LoggedTask{ID: id, ServiceID: v.ID, Name: last.Name, Details: last.Details, Last: utc(last.Cursor.Time), Behind: behind}, blocks)
		}
	}
	if v.Dropped != 0 && isCut {
		mark(min(v.Dropped, x.until), "lines up to %s were deleted because of the limit %s", utc(v.Dropped).Format(time.RFC3339), v.DroppedBy)
	}
	if v.Lost != 0 && !x.PerTask {
		mark(min(v.Lost, x.until), "lines of tasks that were removed up to %s are missing: %s", utc(v.Lost).Format(time.RFC3339), v.LostWhy)
	}
}

func (x *search) selectsTask(b *block) bool {
	if x.List {
		return slices.Contains(x.Slots, b.Name) || slices.ContainsFunc(x.Tasks, func(prefix string) bool { return strings.HasPrefix(b.Task, prefix) })
	}
	_, isListed := slices.BinarySearch(x.Tasks, b.Task)
	return isListed
}

func (x *search) addTask(t api.LoggedTask, blocks []*block) {
	position := len(x.index.Tasks)
	x.index.Tasks = append(x.index.Tasks, t)
	x.tracks = append(x.tracks, &track{task: position, blocks: blocks, start: &tailStart{time: math.MinInt64}})
	for _, b := range blocks {
		if b.Gap {
			x.addGap(position, b.First, "lines may be missing here: the engine's log was rotated or damaged before they were stored")
		}
	}
}

func (x *search) addGap(task int, at int64, text string) {
	if at >= x.since {
		x.gaps = append(x.gaps, logstream.Record{Task: task, Stream: logstream.Gap, Time: at, Text: []byte(text)})
	}
}

func (x *search) selects(r logstream.Record) bool {
	return r.Time >= x.since && r.Time <= x.until && (x.Stdout && r.Stream == logstream.Stdout || x.Stderr && r.Stream == logstream.Stderr)
}

// tailStart is where the last lines begin: at a time, without the first skip messages of exactly that time.
type tailStart struct {
	time int64
	skip int
}

// limitToTail limits tracks to their last Tail lines in total. It reads blocks from the newest on, and only as many
// as it needs. It keeps no text, so the lines are read a second time.
func (x *search) limitToTail(ctx context.Context, tracks []*track) error {
	n, start := *x.Tail, &tailStart{time: math.MinInt64}
	if n <= 0 {
		start.time = math.MaxInt64
	}
	var blocks []*block
	for _, t := range tracks {
		blocks = append(blocks, t.blocks...)
	}
	slices.SortFunc(blocks, func(a, b *block) int { return cmp.Compare(b.Last, a.Last) })
	var times []int64
	needed := map[*block]bool{}
	for _, b := range blocks {
		if b.Last < start.time {
			break
		}
		if err := x.keepAlive(ctx); err != nil {
			return err
		}
		before := len(times)
		err := x.reader.read(b, func(r logstream.Record) {
			if x.selects(r) {
				times = append(times, r.Time)
			}
		})
		needed[b] = err != nil || len(times) > before // The second read reports the error.
		if len(times) >= n {
			slices.Sort(times)
			start.time = times[len(times)-n]
			first, _ := slices.BinarySearch(times, start.time)
			times = times[first:]
			start.skip = len(times) - n
		}
	}
	for _, t := range tracks {
		t.start, t.blocks = start, slices.DeleteFunc(t.blocks, func(b *block) bool { return !needed[b] })
	}
	x.gaps = slices.DeleteFunc(x.gaps, func(r logstream.Record) bool { return r.Time < start.time && (!x.PerTask || r.Task == tracks[0].task) })
	return nil
}

func utc(nanoseconds int64) time.Time { return time.Unix(0, nanoseconds).UTC() }
