package lease

import (
	"maps"
	"time"
)

// watchEvery is how soon the watchdog notices a new lease, or a process that it has not killed
// yet. It must be well below the time that api.LeaseTerms leaves for killing.
const watchEvery = 250 * time.Millisecond

// Watchdog ends the containers of leases that have run out. Several may watch one Machine.
type Watchdog struct {
	machine Machine
	ended   map[string]Lease // of tasks without processes, which cannot get any
}

// NewWatchdog returns a Watchdog; Round does the work.
func NewWatchdog(m Machine) *Watchdog { return &Watchdog{machine: m, ended: map[string]Lease{}} }

// Round does what is due. It returns when to call it again, on the Machine's clock, and whether
// any lease is left to watch.
func (w *Watchdog) Round() (next time.Duration, watching bool) {
	leases, err := w.machine.Leases()
	now := w.machine.Now()
	next, watching = now+watchEvery, err != nil // what cannot be read now may be in a moment
	maps.DeleteFunc(w.ended, func(id string, l Lease) bool { return leases[id] != l })
	for id, l := range leases {
		switch _, ended := w.ended[id]; {
		case now < l.Stop:
			next = min(next, l.Stop)
		case now < l.Kill:
			if w.machine.Close(id) { // only one watchdog sends the signal
				w.machine.Signal(l)
			}
			next = min(next, l.Kill)
		case ended || end(w.machine, id, l):
			w.ended[id] = l
			continue
		}
		watching = true
	}
	return next, watching
}

// end kills a task's container, and reports whether nothing was left of it. The gate is closed
// first: a start that has passed it has a process already.
func end(m Machine, taskID string, l Lease) bool {
	m.Close(taskID)
	return (l.Container == "" || !m.Kill(l.Container)) && !m.IsOpen(taskID)
}
