// Package lease manages the leases of exclusive tasks on their node. The Keeper renews the leases, and the
// Watchdog stops a container whose lease has expired. The watchdog runs both in the daemon and in a separate
// process, because containers keep running when the daemon exits.
package lease

import "time"

// Lease is a node's time-limited permission to run one exclusive task. It is stored in a file that the
// watchdog process reads. That process may be from a different shoal release, so the fields must not change.
type Lease struct {
	// Stop is the time at which the container gets its stop signal, and Kill is the time at which it is
	// killed. Both use the Machine's clock.
	Stop, Kill time.Duration

	Container string `json:",omitempty"` // the container's ID; "" until the container is about to start
	PID       int    `json:",omitempty"` // the PID of the container's main process; 0 until the container has started
	Signal    string `json:",omitempty"` // the container's stop signal, as the engine names it; "" means SIGTERM
}

// Machine is the host of a node, as far as leases need it. The data stored in a Machine survives a restart of
// the daemon, and none of its methods needs the Docker engine.
type Machine interface {
	// Now returns the time on a monotonic clock that keeps running while the host is suspended.
	Now() time.Duration

	// Leases returns the leases that Put has stored, keyed by task ID.
	Leases() (map[string]Lease, error)
	Put(taskID string, l Lease) error
	Remove(taskID string)

	// Open, IsOpen and Close control a task's gate, which is a file that the task's container mounts. The
	// engine can start the container only while the gate is open, so a start request that a hung engine
	// executes too late fails. Close reports whether this call closed the gate.
	Open(taskID string) error
	IsOpen(taskID string) bool
	Close(taskID string) bool

	// Sees reports whether the container's main process is visible to the calling process.
	Sees(l Lease) bool
	// Signal sends the stop signal to the container's main process.
	Signal(l Lease)
	// Kill kills all processes of a container, and reports whether the container may have had any processes.
	Kill(containerID string) bool

	// StartWatchdog ensures that a watchdog process is running. When it returns, that process sees all leases
	// stored by earlier calls to Put.
	StartWatchdog() error
}

// State is the state of a task's lease. It determines whether the node may start or run the task's container.
type State int

const (
	// None means that the leader has not granted the lease yet, so the container must not run.
	None State = iota
	// Granted means that the lease is valid and the container may be started.
	Granted
	// Guarded means that the container may run and is registered with the watchdog.
	Guarded
	// Lapsed means that the lease has expired and cannot be renewed. The watchdog stops the container.
	Lapsed
)

// state returns the State of a lease at the given time. open says whether the task's gate is open, that is,
// whether the engine is able to start the task's container.
func (l Lease) state(open bool, now time.Duration) State {
	switch {
	case now >= l.Stop:
		return Lapsed
	case l.Container == "":
		return Granted
	case !open: // The watchdog blocked the container from starting (closed its gate) just before the lease was renewed.
		return Lapsed
	}
	return Guarded
}
