package notify

import (
	"maps"
	"slices"
	"sync"
)

// Set collects strings for a consumer that takes them all at once. A string that is added several times
// before it is taken is returned only once.
type Set struct {
	// Ready is notified when the set has strings to take.
	Ready Chan

	mu  sync.Mutex
	all map[string]bool
}

// NewSet returns an empty Set.
func NewSet() *Set { return &Set{Ready: NewChan(), all: map[string]bool{}} }

// Add adds a string. It never blocks.
func (s *Set) Add(v string) {
	s.mu.Lock()
	s.all[v] = true
	s.mu.Unlock()
	s.Ready.Notify()
}

// Take removes and returns the strings that were added since the last call, in sorted order.
func (s *Set) Take() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := slices.Sorted(maps.Keys(s.all))
	clear(s.all)
	return out
}
