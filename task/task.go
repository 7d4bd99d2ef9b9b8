// Package task runs on every node. It reconciles the containers of the node's engine with the desired state
// from the managers, and reports the status of each task.
//
// A task's state never goes backwards, and only managers replace tasks. The pure function next decides each
// step, and the Worker executes it.
package task

import (
	"context"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Executor controls one container engine. Its methods may be called concurrently, but not for the same task.
//
// An error of kind errdefs.ErrUnavailable means that the engine could not be reached, and says nothing about
// the task. errdefs.ErrNotFound means that the container does not exist. Any other error concerns the task
// and is a one-line message for the user.
type Executor interface {
	// Watch connects to the engine and watches its events. It calls up as soon as no later event can be
	// missed, and calls hint whenever a task's container may have changed. A hint does not say what changed;
	// use Inspect to find out. Watch returns when the connection is lost.
	Watch(ctx context.Context, up func(), hint func(taskID string)) error

	// List returns every container with the cluster's label. It fills in only the fields ID, TaskID, Phase,
	// Health, Writes and HookRuns of each Container.
	List(ctx context.Context, clusterID string) ([]Container, error)

	// Inspect returns all information about one container.
	Inspect(ctx context.Context, containerID string) (*Container, error)

	// Pull makes sure that the task's image is present. If pulling takes a long time, Pull reports its
	// progress by calling note.
	Pull(ctx context.Context, a *api.Assignment, note func(string)) error

	// Create creates the task's container and attaches it to its networks. It is idempotent, and completes
	// what an earlier call left unfinished. The warning names requested features that are not available to
	// the container, and is "" if there are none.
	Create(ctx context.Context, s *api.NodeState, a *api.Assignment) (containerID string, warnings []api.Note, err error)

	// Start starts a container that was created, or its next pre_start hook: see ErrHookStarted.
	Start(ctx context.Context, containerID string) error

	// Stop sends the container its stop signal, waits for its grace period and then kills it. The signal and
	// the grace period were set when the container was created, so that it stops as configured even if its
	// task is unknown.
	Stop(ctx context.Context, containerID string) error

	// Remove removes a container and its anonymous volumes.
	Remove(ctx context.Context, containerID string) error

	// SyncNetworks removes the cluster's networks that are not in the desired state, and creates the
	// attachable networks that are in it, which standalone containers need. Networks that a container still
	// uses are kept, and inUse reports whether there are any. SyncNetworks is idempotent. It calls state only
	// when no other operation is creating networks, because an older state could make it remove a network
	// that was just created for a task.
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

// The possible results of a health check. A container without a health check has NoHealth.
const (
	NoHealth  Health = ""
	Starting  Health = "starting"
	Healthy   Health = "healthy"
	Unhealthy Health = "unhealthy"
)

// Container is the engine's view of a task's container.
type Container struct {
	ID     string // the container's ID, which Executor.List fills in
	TaskID string // the ID of the container's task, which Executor.List fills in
	Phase  Phase  // the container's state, which Executor.List fills in
	Health Health // the result of the container's health check, which Executor.List fills in
	// Writes lists the names of the volumes, and the host paths, that the container mounts with write access.
	Writes []string // Executor.List fills in this field.
	// HookRuns is true while a pre_start hook runs in place of the container, whose Phase is still Created.
	HookRuns bool
	// Hook is the container of the pre_start hook that runs, or that Executor.Start would start next. Only Inspect sets it.
	Hook *Container

	PID        int
	StopSignal string // the signal's name as the engine reports it; "" means SIGTERM
	// StopGrace is the time between the stop signal and the kill. It is 0 for the engine's default.
	StopGrace time.Duration
	ExitCode  int
	OOMKilled bool
	Signalled bool // the container was sent a signal that terminates it
	// ExitForgotten is set if the container exited with 0 while the daemon was not watching, and the engine no longer
	// knows whether it had sent a signal, usually because the engine has restarted.
	ExitForgotten bool
	// Error is a one-line reason why the engine could not start the container.
	Error string
	// HealthOutput is the last output of a failing health check, in one line.
	HealthOutput string
	// HasHealthCheck is true if Health comes from a health check, and not from probes of the ports.
	HasHealthCheck bool
	StartedAt      time.Time
	FinishedAt     time.Time
	// Ports are the host ports that are published directly for this container.
	Ports []swarm.PortConfig
	// Exposed is the single TCP port that the image exposes. It is set only if the service has HTTP routes or
	// may scale to zero when idle. It is 0 if the image exposes no TCP port or several.
	Exposed uint16
	// Listening is the result of checking which of the task's ports accept connections. It is nil if there is
	// no result yet or no port to check. PortError names the ports that must accept connections but do not.
	Listening *api.Listening
	PortError string
	// ImageVolumes are the volumes declared by the image that lie below the container's mount points.
	ImageVolumes []api.ImageVolume
	// Volumes has the names of the container's volumes, by their paths in the container.
	Volumes map[string]string
	// NewData lists the volumes and host paths that were empty before an exited container, and have files now.
	NewData []string
	// HasWritten is set if a container that IsOverdue has changed its volumes or host paths since it started.
	HasWritten bool
	// Warnings are the warnings that Create returned. There are none if the container was discovered in another way.
	Warnings []api.Note
}
