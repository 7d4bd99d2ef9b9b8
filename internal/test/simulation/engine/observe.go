package engine

import (
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
)

// Kind says what an Event reports.
type Kind string

// These are the kinds of events.
const (
	Created Kind = "created"
	Started Kind = "started"
	// Serving means that the application has begun to accept connections.
	Serving Kind = "serving"
	// StopRequested means that a client stops, kills or forcibly removes a running container. The snapshot is from
	// before the signal.
	StopRequested Kind = "stop-requested"
	Exited        Kind = "exited"
	Removed       Kind = "removed"
	VolumeCreated Kind = "volume-created"
	VolumeRemoved Kind = "volume-removed"
	// Opened means that a database has started and has read the records of one directory.
	Opened Kind = "opened"
	// Wrote means that a database has appended a record to the file in one directory.
	Wrote Kind = "wrote"
	// Unsupported means that a client has asked for something that the simulation does not implement.
	Unsupported Kind = "unsupported"
)

// Event is something that has happened in an engine, for the checkers of a simulation.
type Event struct {
	Kind      Kind
	Hostname  string
	Container Container // Container is the zero value for VolumeCreated, VolumeRemoved and Unsupported.
	Volume    string    // Volume is the name of the volume. It is "" if Opened or Wrote is about a bind mount.
	Path      string    // Path is the directory on the host. For Wrote, it is the path that was mounted at the start.
	Records   []string  // Records are the records that Opened found.
	Record    string    // Record is the record that Wrote appended.
	Detail    string    // Detail says what is Unsupported.
}

// Container is a snapshot of a container. Its maps and slices are shared, and must not be changed.
type Container struct {
	ID, Name string
	Image    string // Image is the reference from which the container was created.
	ImageID  string
	App      App
	Labels   map[string]string
	Env      []string
	Mounts   []Mount
	IPs      []netip.Addr // IPs is empty unless the container runs.
	PID      int          // PID is 0 unless the container runs.
	// NetworkPID is the process of another container whose network namespace the running container has joined, or 0.
	NetworkPID int

	Created time.Time
	Started time.Time // Started is zero if the container has never run.
	Running bool
	Paused  bool
	// Serving is true while the application accepts connections: from its ready time until it gets its stop signal.
	Serving  bool
	Stopping bool                   // Stopping is true if the application has got its stop signal, and has not exited yet.
	Health   container.HealthStatus // Health is "" without a health check.
	ExitCode int
}

// Mount is a mount of a container.
type Mount struct {
	Type      mount.Type
	Volume    string // Volume is the name of the volume, or "" for other types.
	Anonymous bool   // Anonymous is true if the engine chose the volume's name.
	Source    string // Source is the file or directory on the host. It is "" if the data is in memory or in an image.
	Target    string
	Writable  bool
}

func (c *instance) snapshot() Container {
	s := Container{
		ID:       c.id,
		Name:     c.name,
		Image:    c.config.Image,
		ImageID:  c.imageID,
		App:      c.app,
		Labels:   c.config.Labels,
		Env:      c.config.Env,
		Mounts:   c.mounts,
		IPs:      c.addresses(),
		Created:  c.created,
		Started:  c.started,
		ExitCode: c.exitCode,
	}
	if p := c.process; p != nil {
		s.PID = p.pid
		s.NetworkPID = c.networkPID
		s.Running = true
		s.Paused = p.paused
		s.Serving = p.serving()
		s.Stopping = p.stopping
	}
	if c.health != nil {
		s.Health = c.health.Status
	}
	return s
}

// emit queues an event, which is reported when the engine's lock is released.
func (e *Engine) emit(event Event) {
	if e.cfg.Observe != nil {
		event.Hostname = e.cfg.Hostname
		e.pending = append(e.pending, event)
	}
}

// unsupported reports a gap in the simulation, and returns the error for the client.
func (e *Engine) unsupported(format string, args ...any) error {
	detail := fmt.Sprintf(format, args...)
	e.emit(Event{Kind: Unsupported, Detail: detail})
	return notImplemented("the simulated engine does not support %s", detail)
}

// Containers returns snapshots of all containers, the oldest first.
func (e *Engine) Containers() []Container {
	e.mu.Lock()
	defer e.unlock()
	all := make([]Container, len(e.containers))
	for i, c := range e.containers {
		all[i] = c.snapshot()
	}
	return all
}

// At returns the running container that has an IP address.
func (e *Engine) At(addr netip.Addr) (Container, bool) {
	e.mu.Lock()
	defer e.unlock()
	for _, c := range e.containers {
		if slices.Contains(c.addresses(), addr) {
			return c.snapshot(), true
		}
	}
	return Container{}, false
}

// Exit makes the application of a container exit with a code. It does nothing unless the container runs.
func (e *Engine) Exit(containerID string, code int) {
	e.ifRunning(containerID, func(c *instance) { e.exit(c, code) })
}

// Signal sends a signal to the process of a container as kill(2) does, so it also works while the engine hangs. It
// reports whether the container was running.
func (e *Engine) Signal(containerID string, signal syscall.Signal) bool {
	return e.ifRunning(containerID, func(c *instance) { e.deliver(c, signal) })
}

// SetLoad sets how many CPUs the application of a running container uses until it exits. The container's CPU limit applies.
func (e *Engine) SetLoad(containerID string, cpus float64) {
	e.ifRunning(containerID, func(c *instance) { e.setLoad(c, cpus) })
}

func (e *Engine) ifRunning(containerID string, f func(*instance)) bool {
	e.mu.Lock()
	defer e.unlock()
	c, err := e.findContainer(containerID)
	if err != nil || c.process == nil {
		return false
	}
	f(c)
	return true
}
