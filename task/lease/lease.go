// Package lease keeps the leases of exclusive tasks on their node: the Keeper renews them, and the
// Watchdog ends a container whose lease has run out. The watchdog runs both in the daemon and in a
// process of its own, because containers outlive the daemon.
package lease

import "time"

// Lease is what a node has been allowed for one task. It is kept in a file that the watchdog
// process reads, which may be of another release: fields must not change.
type Lease struct {
	// Stop and Kill are when the container gets its stop signal, and when it is killed, on the
	// Machine's clock.
	Stop, Kill time.Duration

	Container string `json:",omitempty"` // its ID; "" until it is to start
	PID       int    `json:",omitempty"` // of its first process; 0 until it has started
	Signal    string `json:",omitempty"` // its stop signal as the engine names it; "" for SIGTERM
}

// Machine is the host of a node. What it is given outlives the daemon, and nothing that it does
// needs the engine.
type Machine interface {
	// Now returns the time on a clock that cannot be set, and goes on while the host is suspended.
	Now() time.Duration

	// Leases returns what Put has stored, by task ID.
	Leases() (map[string]Lease, error)
	Put(taskID string, l Lease) error
	Remove(taskID string)

	// The engine can start a task's container only while its gate is open. So a start that a hanging
	// engine carries out too late fails. Close reports whether this call closed it.
	Open(taskID string) error
	IsOpen(taskID string) bool
	Close(taskID string) bool

	// Sees reports whether the container's first process is visible from here.
	Sees(l Lease) bool
	// Signal sends that process the stop signal.
	Signal(l Lease)
	// Kill kills all processes of a container, and reports whether there may have been any.
	Kill(containerID string) bool

	// StartWatchdog returns once a watchdog process runs, which sees all earlier calls of Put.
	StartWatchdog() error
}

// State is what a node may do with a task's container.
type State int

const (
	// None: the leader has not renewed the lease yet, so the container must not run.
	None State = iota
	// Granted: it may be started.
	Granted
	// Guarded: it may run, and the watchdog knows it.
	Guarded
	// Lapsed: the lease has run out, for good. The watchdog ends the container.
	Lapsed
)

// state returns the State of a lease whose gate is open or not.
func (l Lease) state(open bool, now time.Duration) State {
	switch {
	case now >= l.Stop:
		return Lapsed
	case l.Container == "":
		return Granted
	case !open: // the watchdog came just before a renewal
		return Lapsed
	}
	return Guarded
}
