package backup

import (
	"sync"
	"time"
)

const progressPeriod = 200 * time.Millisecond

// Stats reports the progress of a backup, restore or verification.
type Stats struct {
	// Total is the size in bytes of the snapshot's data. While a backup runs, Total is the size of the
	// previous snapshot.
	Total int64
	// Processed is the number of bytes that a restore has written, a verification has checked, or a backup
	// has found to be changed.
	Processed int64
	// Transferred is the number of bytes of packs that were uploaded or downloaded.
	Transferred int64
	Pause       time.Duration // how long a backup paused the processes that write to the volume
	Warnings    []string      // warnings about skipped files, and about damaged objects that did not prevent the operation
	Skipped     []string      // only the warnings about files that a backup skipped
	Damage      Damage        // the data that could not be read when ReadOptions.Partial was set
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
