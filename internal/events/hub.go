// Package events converts changes of the cluster's objects to Docker events. It receives each change when the
// change is applied from the raft log, so every manager reports the same events with the same timestamps.
package events

import (
	"errors"
	"sync"
	"time"

	"github.com/docker/docker/api/types/events"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Kept is how many past events are stored for requests with a start time and for slow clients. It bounds
// memory use regardless of the number of clients.
const Kept = 1024

// ErrReaderTooSlow means that a client read events too slowly and missed some of them.
var ErrReaderTooSlow = errors.New("the client is reading events too slowly: some events were missed")

// Event is a Docker event plus information that Docker's event format does not include.
type Event struct {
	events.Message
	Stack string // the stack of the event's object; "" if the object belongs to no stack
}

// Hub stores the most recent events and wakes up readers that are waiting for the next event. All methods are
// safe for concurrent use.
type Hub struct {
	mu   sync.Mutex
	ring [Kept]Event
	next uint64 // the sequence number of the next event; the oldest stored event has the number next-Kept
	wake chan struct{}
}

// NewHub returns a Hub without events.
func NewHub() *Hub { return &Hub{wake: make(chan struct{})} }

// Observe records a change of an object. old is nil if the object was created, and now is nil if the object
// was removed. Observe does not block.
func (h *Hub) Observe(at time.Time, old, now api.Object) {
	if m, ok := describe(at, old, now); ok {
		subject := now
		if subject == nil {
			subject = old
		}
		h.publish(Event{m, stackOf(subject)})
	}
}

func stackOf(o api.Object) string {
	switch o := o.(type) {
	case *api.Service:
		return o.Spec.Labels[api.StackLabel]
	case *api.File:
		return o.Spec.Labels[api.StackLabel]
	case *api.Network:
		return o.Spec.Labels[api.StackLabel]
	}
	return ""
}

// Leads records a change of the leader. An election is not an entry in the raft log, so each manager reports
// the change at the time when it learns of it.
func (h *Hub) Leads(at time.Time, was, is *api.Node) {
	if was != nil {
		h.publish(Event{Message: leadershipEvent(at, was, false)})
	}
	if is != nil {
		h.publish(Event{Message: leadershipEvent(at, is, true)})
	}
}

func (h *Hub) publish(m Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ring[h.next%Kept] = m
	h.next++
	close(h.wake)
	h.wake = make(chan struct{})
}

// Now returns the position in the event stream directly after the last event.
func (h *Hub) Now() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.next
}

// Before returns the stored events before a position, oldest first.
func (h *Hub) Before(place uint64) []Event {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []Event
	for n := h.next - min(h.next, Kept); n < place; n++ {
		out = append(out, h.ring[n%Kept])
	}
	return out
}

// From returns the event at a position in the event stream. If that event does not exist yet, From returns a
// ready channel that is closed when the next event arrives.
func (h *Hub) From(place uint64) (m Event, ready <-chan struct{}, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case place >= h.next:
		return m, h.wake, nil
	case h.next-place > Kept:
		return m, nil, ErrReaderTooSlow
	}
	return h.ring[place%Kept], nil, nil
}
