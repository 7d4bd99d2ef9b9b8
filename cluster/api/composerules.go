package api

import "time"

// A deployment of a Compose project marks its services with these labels. The labels are not settings.
const (
	// ComposeLabel makes the managers and the nodes apply the rules for Compose projects: a task gets time to become
	// healthy, a server must not exit, and a published port that was served must stay open.
	ComposeLabel = "com.shoal.compose"
	// DefaultOrderLabel says that the order start-first is only a default. A task that listens on no port then stops first.
	DefaultOrderLabel = "com.shoal.default-order"
)

// HasComposeRules reports whether the labels of a service have ComposeLabel.
func HasComposeRules(labels map[string]string) bool { return labels[ComposeLabel] != "" }

// FirstHealthWithin is how long a task with ComposeLabel may run before its health check passes for the first time.
const FirstHealthWithin = 10 * time.Minute

// OldTasks describes the tasks that ran when an update of a service with ComposeLabel began.
type OldTasks struct {
	// Startup is the longest time that one of them took from its creation until it was ready.
	Startup time.Duration `json:",omitempty"`
	// Server is set if they have shown that the service is meant to keep running, although it may have no port or route.
	Server bool `json:",omitempty"`
}

// ComposeParallelism is how many replicas of a Compose service without an update_config are replaced at the same time. It
// covers the usual services at once, and limits the additional memory that the update of a large service needs.
const ComposeParallelism = 4
