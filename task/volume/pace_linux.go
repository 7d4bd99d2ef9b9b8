package volume

import (
	"sync"
	"time"
)

// These are the limits of continuous replication. Applications are promised pauses of at most 0.25 s and 2 % of the time.
// The values leave a margin, because a busy node ends a pause late.
const (
	roundInterval = 2 * time.Second
	shortPause    = 200 * time.Millisecond
	// pauseRatio is how much time has to pass for each unit of time in a pause.
	pauseRatio = 55
	// pauseSavings is for how long unused pause time is saved, so that a single longer pause delays no round.
	pauseSavings = 4 * time.Second
	// checkRatio limits the time that is spent on checking an idle volume. readRatio does the same for rounds that have to
	// read whole files.
	checkRatio = 20
	readRatio  = 3
)

// pauseBudget limits the share of time for which the writers of a group of volumes are paused. All replicas share it.
type pauseBudget struct {
	mu   sync.Mutex
	next time.Time
}

// spend accounts for a pause.
func (b *pauseBudget) spend(at time.Time, pause time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.next = later(b.next, at.Add(-pauseSavings)).Add(pause * pauseRatio)
}

// nextPause returns the earliest time for another pause.
func (b *pauseBudget) nextPause() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.next
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
