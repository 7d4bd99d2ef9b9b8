package lease

import (
	"maps"
	"time"
)

// watchEvery is the watchdog's polling interval, which determines how soon it notices a new lease or a
// process that it has not killed yet. The interval must be well below the time that api.LeaseTerms allows for
// killing a container.
const watchEvery = 250 * time.Millisecond

// Watchdog stops the containers whose leases have expired. Several watchdogs may watch the same Machine.
type Watchdog struct {
	machine Machine
	ended   map[string]Lease // expired leases of tasks that have no processes left and cannot start new processes
}

// NewWatchdog returns a Watchdog. The caller must call Round repeatedly to enforce the leases.
func NewWatchdog(m Machine) *Watchdog { return &Watchdog{machine: m, ended: map[string]Lease{}} }

// Round signals or kills the containers whose leases have expired. It returns the time, on the Machine's
// clock, at which Round should be called again, and whether any lease still needs watching.
func (w *Watchdog) Round() (next time.Duration, watching bool) {
	leases, err := w.machine.Leases()
	now := w.machine.Now()
	next, watching = now+watchEvery, err != nil // keep watching after a read error, because the leases may be readable again soon
	maps.DeleteFunc(w.ended, func(id string, l Lease) bool { return leases[id] != l })
	for id, l := range leases {
		switch _, ended := w.ended[id]; {
		case now < l.Stop:
			next = min(next, l.Stop)
		case now < l.Kill:
			// Several watchdogs may run. Only the watchdog that removes the task's gate file, which blocks
			// new starts of the container, sends the stop signal.
			if w.machine.Close(id) {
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

// end kills a task's container, and reports whether the container had no processes left. It first removes the
// file that the container needs in order to start (the task's gate), so that no new start can succeed. A
// start that got past that point already has a process that can be killed.
func end(m Machine, taskID string, l Lease) bool {
	m.Close(taskID)
	return (l.Container == "" || !m.Kill(l.Container)) && !m.IsOpen(taskID)
}
