package api

import "time"

// Overview summarizes the health of a cluster's services and nodes. The web console shows it on its start page.
type Overview struct {
	Services []ServiceOverview
	Nodes    []NodeOverview
}

// Condition is the overall health of a service or node.
type Condition string

// These are the conditions, ordered from worst to best.
const (
	Failing  Condition = "failing"  // Tasks exit unexpectedly, are unhealthy, or cannot start.
	Waiting  Condition = "waiting"  // Tasks cannot be scheduled on any node, or an update is paused.
	Warned   Condition = "warning"  // All tasks are running, but the service has some other problem.
	Updating Condition = "updating" // An update or the initial start is in progress.
	Healthy  Condition = "healthy"
	Stopped  Condition = "stopped" // A user stopped the service or drained the node.
)

// ServiceOverview describes the health of a service and the reason for any problem.
type ServiceOverview struct {
	ID, Name, Image string
	Stack           string `json:",omitempty"`
	Mode            string // Mode is the service mode as shown by "service ls".
	Running         uint64
	Desired         uint64
	Condition       Condition
	// Why describes the problem and, if known, how to fix it. It is empty for healthy services.
	Why string `json:",omitempty"`
	// Cause says in a few words what Why describes. It is empty if the cause is unknown.
	Cause string `json:",omitempty"`
	// Task is the name of the task that Why refers to, and Node is the node of that task.
	Task string `json:",omitempty"`
	Node string `json:",omitempty"`
	// Ports lists the published ports, such as 8080/tcp. Addresses lists the URLs of the service's reverse
	// proxy routes.
	Ports     []string `json:",omitempty"`
	Addresses []string `json:",omitempty"`
	// Canary is the name of the canary that runs alongside the service. It is empty if there is no canary.
	Canary  string `json:",omitempty"`
	Changed time.Time
	// Problem is set if the service does not run as it was deployed.
	Problem *ServiceProblem `json:",omitempty"`
	// Idle is set if the service runs no task on purpose.
	Idle IdleState `json:",omitempty"`
	// Schedule describes the next and the last run of a scheduled job.
	Schedule string `json:",omitempty"`
}

// IdleState says why a service runs no task, if that is not an outage.
type IdleState string

// These are the reasons for which a service needs no running task.
const (
	IdleBetweenRuns IdleState = "idle"      // A job waits for its next run.
	IdleCompleted   IdleState = "completed" // The tasks have done their work.
	IdleAsleep      IdleState = "asleep"    // The service was scaled to zero, and the next connection wakes it.
	IdleStopped     IdleState = "stopped"
)

// NodeOverview describes the health of a node and the reason for any problem.
type NodeOverview struct {
	ID, Name     string
	Addr         string // Addr is the node's IP address, outside of any WireGuard network.
	Manager      bool   `json:",omitempty"`
	Leader       bool   `json:",omitempty"`
	Availability string
	Condition    Condition
	Why          string `json:",omitempty"`
	Tasks        int    // Tasks is the number of tasks that should run on the node.
}
