package backup

import (
	"sync"
	"time"
)

const progressPeriod = 200 * time.Millisecond

// Stats says what a backup, restore or verification has done so far.
type Stats struct {
	// Total is the data of the snapshot. While a backup runs, it is that of the one before.
	Total int64
	// Processed is the data that a restore wrote, a verification checked, or a backup found changed.
	Processed int64
	// Transferred is the bytes of packs that were sent or received.
	Transferred int64
	Pause       time.Duration // how long a backup paused the writers
	Warnings    []string      // files that were left out, and damaged objects that did not prevent it
	Skipped     []string      // the warnings about files that a backup has left out
	Damage      Damage        // what a read with ReadOptions.Partial could not get
}

// meter collects Stats from several goroutines.
type meter struct {
	progress func(Stats) // may be nil
	mu       sync.Mutex
	stats    Stats
	reported time.Time
}

func (m *meter) add(processed, transferred int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stats.Processed += int64(processed)
	m.stats.Transferred += int64(transferred)
	if m.progress != nil && time.Since(m.reported) >= progressPeriod {
		m.reported = time.Now()
		m.progress(m.stats)
	}
}
