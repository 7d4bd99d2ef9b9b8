package orchestrator

import (
	"container/heap"
	"maps"
	"slices"
	"time"
)

// delayQueue holds the time at which each service must be planned again. Setting a time replaces the
// service's previous time, and outdated heap entries are skipped.
type delayQueue struct {
	at    map[string]time.Time
	heap  delayHeap
	clock time.Time // the wall-clock time at the last call to due
}

type delayedPlan struct {
	at time.Time
	id string
}

func (w *delayQueue) set(id string, at time.Time) {
	if at.IsZero() {
		delete(w.at, id)
		return
	}
	if w.at == nil {
		w.at = map[string]time.Time{}
	}
	if w.at[id].Equal(at) {
		return
	}
	w.at[id] = at
	heap.Push(&w.heap, delayedPlan{at, id})
}

// first returns the earliest time in the queue.
func (w *delayQueue) first() (time.Time, bool) {
	for len(w.heap) > 0 {
		if top := w.heap[0]; w.at[top.id].Equal(top.at) {
			return top.at, true
		}
		heap.Pop(&w.heap)
	}
	return time.Time{}, false
}

// due removes and returns the services that are due to be planned. If the clock was set back, it returns all
// services, because their times may now be much too far in the future.
func (w *delayQueue) due(now time.Time) (ids []string) {
	clock := now.Round(0) // Strip the monotonic clock reading, which would hide a change of the wall clock.
	back := clock.Before(w.clock)
	w.clock = clock
	if back {
		ids = slices.Sorted(maps.Keys(w.at))
		w.at, w.heap = nil, nil
		return ids
	}
	for at, ok := w.first(); ok && !at.After(now); at, ok = w.first() {
		id := w.heap[0].id
		delete(w.at, id)
		ids = append(ids, id)
	}
	return ids
}

type delayHeap []delayedPlan

func (h delayHeap) Len() int           { return len(h) }
func (h delayHeap) Less(i, j int) bool { return h[i].at.Before(h[j].at) }
func (h delayHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *delayHeap) Push(x any)        { *h = append(*h, x.(delayedPlan)) }

func (h *delayHeap) Pop() any {
	last := len(*h) - 1
	top := (*h)[last]
	*h = (*h)[:last]
	return top
}
