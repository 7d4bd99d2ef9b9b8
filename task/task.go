// Package task runs on every node: it makes the containers of one engine match the
// managers' desired state for this node, and reports the status of each task.
//
// A task's state never goes backwards, and only managers replace tasks. The pure
// function next decides each step; the Worker carries it out.
package task

import (
	"context"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// Executor drives one engine. Its methods may be called concurrently, but not for the
// same task.
//
// An error of kind errdefs.ErrUnavailable means that the engine could not be asked,
// which says nothing about the task; errdefs.ErrNotFound means that there is no such
// container. Any other error is about the task, in one line for the user.
type Executor interface {
	// Watch connects to the engine. It calls up once no later event can be missed, and
	// hint whenever a task's container may have changed. It returns when the connection
	// is lost. A hint carries no facts: Inspect does.
	Watch(ctx context.Context, up func(), hint func(taskID string)) error

	// List returns every container with the cluster's label. Only the fields that
	// Container marks as listed are set.
	List(ctx context.Context, clusterID string) ([]Container, error)

	// Inspect returns everything about one container.
	Inspect(ctx context.Context, containerID string) (*Container, error)

	// Pull makes sure that the task's image is present. It calls note with its progress, if
	// that takes long.
	Pull(ctx context.Context, a *api.Assignment, note func(string)) error

	// Create creates the task's container and attaches it to its networks. It is
	// idempotent, and completes what an earlier call left unfinished. The warning names
	// features that the container has to do without; "" for none.
	Create(ctx context.Context, s *api.NodeState, a *api.Assignment) (containerID, warning string, err error)

	// Start starts a container that was created.
	Start(ctx context.Context, containerID string) error

	// Stop sends the container its stop signal, waits for its grace period and kills
	// it. Both were set when it was created, so that a container ends as its owner
	// wished even if its task is unknown.
	Stop(ctx context.Context, containerID string) error

	// Remove removes a container and its anonymous volumes.
	Remove(ctx context.Context, containerID string) error

	// SyncNetworks removes the cluster's networks that are not in the state, and
	// creates the attachable ones that are, which standalone containers need. Networks
	// that a container still uses stay, and inUse reports that. It is idempotent. It
	// calls state only once nothing else creates networks: an older state could remove
	// a network that a task has just been given.
	SyncNetworks(ctx context.Context, state func() *api.NodeState) (inUse bool, err error)
}

// Phase is the state of a container.
type Phase string

// The phases of a container. A paused container counts as running: its task has neither
// finished nor failed.
const (
	Created Phase = "created"
	Running Phase = "running"
	Exited  Phase = "exited"
)

// Health is the result of a container's health check.
type Health string

// The results of a health check. A container without one has NoHealth.
const (
	NoHealth  Health = ""
	Starting  Health = "starting"
	Healthy   Health = "healthy"
	Unhealthy Health = "unhealthy"
)

// Container is the engine's view of a task's container.
type Container struct {
	ID     string // listed
	TaskID string // listed
	Phase  Phase  // listed
	Health Health // listed
	// Writes has the names of the volumes that it mounts with write access.
	Writes []string // listed

	PID        int
	StopSignal string // as the engine names it; "" for SIGTERM
	ExitCode   int
	OOMKilled  bool
	Signalled  bool // it was sent a signal that ends it
	// Error is why the engine could not start it, in one line.
	Error string
	// HealthOutput is the last output of a failing health check, in one line.
	HealthOutput string
	FinishedAt   time.Time
	// Ports are those published on the host for this container alone.
	Ports []swarm.PortConfig
	// Exposed is the only TCP port that the image exposes, if the service has HTTP routes or may
	// sleep; 0 if there is none, or several.
	Exposed uint16
	// Listening is what was found on the task's ports; nil if nothing is known yet, or there is
	// nothing to look for. PortError names those that must accept connections and do not.
	Listening *api.Listening
	PortError string
	// ImageVolumes are the image's volumes below its mount points.
	ImageVolumes []api.ImageVolume
	// Warning is what Create returned; "" if the container was found otherwise.
	Warning string
}
