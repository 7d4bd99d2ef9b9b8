package api

import (
	"encoding/json"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// MaxDeploymentRequest is the maximum size of a DeploymentRequest in bytes. It is larger than MaxBody, because the
// request has all secrets and configs of a stack.
const MaxDeploymentRequest = 64 << 20

// RevertSuffix turns the ID of a deployment into the ID of the release that reverts the deployment.
const RevertSuffix = "-revert"

// DeploymentRequest asks the leader to deploy a stack. Exactly one of Stack, RollbackTo, Backup and Images is set. A request
// may contain secrets, so the API never returns it.
type DeploymentRequest struct {
	// ID is chosen by the client, and becomes the ID of the release, too. Sending a request with the same ID again has no effect.
	ID string
	// Number orders overlapping deployments; see DeploymentHeader. If it is 0, the deployment begins when it is submitted.
	Number uint64 `json:",omitempty"`

	// Stack is a Spec of package planner. The leader stores the request with the specs that its plan has chosen.
	Stack json.RawMessage `json:",omitempty"`
	// RollbackTo is the number of the release to return to.
	RollbackTo uint64 `json:",omitempty"`
	// Backup is the ID of the full backup that the stack is restored from. Only the cluster submits such requests.
	Backup string `json:",omitempty"`
	// Images has new images for existing services, by the service's name. Only the cluster submits such requests.
	// After has the dependencies between these services.
	Images map[string]string       `json:",omitempty"`
	After  map[string][]Dependency `json:",omitempty"`

	Source   string   `json:",omitempty"` // Source is as in Release.
	Checkout Checkout `json:",omitzero"`
	Options  DeploymentOptions
	// NamesStack is set if the user has named the stack in the command, and OnlyVariables if Stack is the result of a change
	// of variables. Only protected stacks need them; see CheckForProtectedStack.
	NamesStack    bool `json:",omitempty"`
	OnlyVariables bool `json:",omitempty"`
	// Answered must have every question of the leader's plan for a Stack, or the leader refuses the request.
	Answered Answered `json:",omitempty"`
	// RegistryAuth has the encoded credentials for each image. If it is nil, services keep the credentials that they have.
	RegistryAuth map[string]secret.Value `json:",omitzero"`
	// Warnings has the warnings to report when a service is written, by the service's name. The leader sets them.
	Warnings map[string][]string `json:",omitempty"`
	// Output is what the client has shown so far, such as the output of builds. It is the start of the deployment's log.
	Output string `json:",omitempty"`
	// Redaction lists the secrets that must not appear in the log.
	Redaction Redaction `json:",omitzero"`
}

// DeploymentOptions are the options of package deploy that the leader needs.
type DeploymentOptions struct {
	Prune         bool           `json:",omitempty"`
	IgnoreOrphans bool           `json:",omitempty"`
	Unattended    bool           `json:",omitempty"`
	Detach        bool           `json:",omitempty"`
	Timeout       time.Duration  `json:",omitempty"`
	IfIndex       *uint64        `json:",omitempty"`
	Rollback      RollbackPolicy `json:",omitempty"`
	// Points replaces the policy in the labels of the stack's services.
	Points PointPolicy `json:",omitempty"`
	// FromPoint is the ID of the restore point whose data a rollback restores.
	FromPoint string `json:",omitempty"`
	// CopyData makes a preview environment start from a copy of the data of its original stack.
	CopyData bool `json:",omitempty"`
	// Partial makes the leader refuse the deployment with ReasonStackBusy while another deployment is in progress, instead of
	// superseding that deployment.
	Partial bool `json:",omitempty"`
}

// RollbackPolicy says which failures revert a deployment. With any value but RollbackAlways, a service whose failure
// action is pause or continue turns the revert off for its own failures.
type RollbackPolicy string

// RollbackAlways reverts a failed deployment regardless of the failure actions of its services.
const RollbackAlways RollbackPolicy = "always"

// Redaction lists secrets to hide in a text. Parsed are those that errors may quote in small parts, and Public is text
// that is known not to be secret.
type Redaction struct {
	Values []secret.Value `json:",omitempty"`
	Parsed []secret.Value `json:",omitempty"`
	Public string         `json:",omitempty"`
}

// Checkout describes the git checkout that a stack was deployed from. It is zero if there was none.
type Checkout struct {
	Commit string `json:",omitempty"`
	// State is empty if it is not known, because git is not installed on the client's machine.
	State CheckoutState `json:",omitempty"`
}

// CheckoutState says whether a checkout had uncommitted changes.
type CheckoutState string

// The values of CheckoutState.
const (
	CheckoutClean    CheckoutState = "clean"
	CheckoutModified CheckoutState = "modified"
)

// DeploymentStatus is what the API shows of a deployment that the leader runs.
type DeploymentStatus struct {
	ID, Stack string
	Time      time.Time
	Who       string   `json:",omitempty"`
	Source    string   `json:",omitempty"`
	Checkout  Checkout `json:",omitzero"`
	// RollbackTo is set if a user has requested a rollback to this release.
	RollbackTo uint64 `json:",omitempty"`
	// Backup is set if the deployment restores the stack from this full backup. Other deployments wait for it.
	Backup string `json:",omitempty"`

	Phase DeploymentPhase
	// Result is ReleaseDeploying until the deployment has ended.
	Result  ReleaseResult
	Problem string    `json:",omitempty"`
	EndedAt time.Time `json:",omitzero"`
	// Release is the number of the release that the deployment has made, or 0 if it has changed nothing.
	Release uint64 `json:",omitempty"`
	// ReturnedTo is the number of the release that the stack was returned to after a failure.
	ReturnedTo uint64 `json:",omitempty"`
	// FailedLater is set if the deployment had succeeded, and its tasks have then crashed.
	FailedLater bool `json:",omitempty"`
}

// HasEnded reports whether the deployment has a result. A success can still turn into a failure while it is watched.
func (s DeploymentStatus) HasEnded() bool {
	return s.Phase == DeploymentWatching || s.Phase == DeploymentFinished
}

// GoesBack reports whether the deployment returns the stack to an earlier release, or to a backup.
func (s DeploymentStatus) GoesBack() bool { return s.RollbackTo != 0 || s.Backup != "" }

// HasFailed reports whether the deployment has ended without success, other than by being superseded.
func (s DeploymentStatus) HasFailed() bool {
	return s.HasEnded() && s.Result != ReleaseSucceeded && s.Result != ReleaseConverging && s.Result != ReleaseSuperseded
}

// DeploymentPhase says how far a deployment has come. Later releases may add values.
type DeploymentPhase string

// The phases of a deployment.
const (
	DeploymentRunning     DeploymentPhase = "running"
	DeploymentRollingBack DeploymentPhase = "rolling back" // It has failed or was canceled, and its changes are being reverted.
	DeploymentWatching    DeploymentPhase = "watching"     // It has succeeded, and fails after all if its tasks keep crashing.
	DeploymentFinished    DeploymentPhase = "finished"
)

// No stored release has the last two of these results.
const (
	ReleaseCanceled ReleaseResult = "canceled"
	// ReleaseRollbackFailed means that a deployment has failed, and so has the return to the previous release.
	ReleaseRollbackFailed ReleaseResult = "rollback failed"
	// ReleaseSuperseded means that a later deployment, rollback or removal has taken over the stack.
	ReleaseSuperseded ReleaseResult = "superseded"
)

// DeploymentUpdate has the news of a deployment.
type DeploymentUpdate struct {
	Status DeploymentStatus
	Events []DeploymentEvent `json:",omitempty"`
	// Error is set if the deployment has ended without success.
	Error *DeploymentError `json:",omitempty"`
}

// DeploymentEvent is an entry in the log of a deployment. Which fields are set depends on Type.
type DeploymentEvent struct {
	// Position grows from each event to the next, with gaps.
	Position uint64
	Type     DeploymentEventType
	// Text is set for the types that have no other facts, such as warnings and output. Clients make the text of the others.
	Text string `json:",omitempty"`

	// Verb, Kind, Name and ID describe a step and its object, or the service that a warning is about. Version is that of a
	// secret or config, or the number of a release.
	Verb    string `json:",omitempty"`
	Kind    Kind   `json:",omitempty"`
	Name    string `json:",omitempty"`
	ID      string `json:",omitempty"`
	Version uint64 `json:",omitempty"`
	// Detail is the reason for a failed removal, the service that takes over the data of a stopped service, or the state that
	// a revert returns to.
	Detail     string              `json:",omitempty"`
	Dependency *Dependency         `json:",omitempty"`
	Progress   *DeploymentProgress `json:",omitempty"`
	Release    *Release            `json:",omitempty"`
	Error      *DeploymentError    `json:",omitempty"`
}

// DeploymentEventType says what a DeploymentEvent reports. Later releases may add values.
type DeploymentEventType string

// The types of events.
const (
	EventWarning       DeploymentEventType = "warning"
	EventWriting       DeploymentEventType = "writing"
	EventUnchanged     DeploymentEventType = "unchanged"
	EventFileUpdated   DeploymentEventType = "file-updated"
	EventRemovalFailed DeploymentEventType = "removal-failed"
	EventWaiting       DeploymentEventType = "waiting"
	EventReleased      DeploymentEventType = "released"
	EventNotice        DeploymentEventType = "notice"
	// EventStopping means that a service stops, because its data is replaced or another service takes it over.
	EventStopping DeploymentEventType = "stopping"
	// EventReverting means that the revert of a failed or canceled deployment begins.
	EventReverting DeploymentEventType = "reverting"
	// EventJobKept means that a rollback does not run a job again, because the job had completed in that release.
	EventJobKept DeploymentEventType = "job-kept"
	// EventProgress has the state of all services. A log keeps only the last such event, and EventTasks for the history.
	EventProgress DeploymentEventType = "progress"
	EventTasks    DeploymentEventType = "tasks"
	// EventOutput has output of the client, of a build or of a migration.
	EventOutput DeploymentEventType = "output"
	// EventStopWaiting tells the submitter to stop waiting, because of DeploymentOptions.Detach or Timeout. It has an
	// Error after a timeout. The deployment continues.
	EventStopWaiting DeploymentEventType = "stop-waiting"
)

// DeploymentProgress has one line for each service, and the tasks that do not run yet. After the end of a deployment with
// many services, it has only those that have not succeeded, and a last line that counts the others.
type DeploymentProgress struct {
	Services []string       `json:",omitempty"`
	Tasks    []TaskProgress `json:",omitempty"`
	Note     string         `json:",omitempty"`
	// States has the facts behind Services, Tasks and Note.
	States []ServiceProgress `json:",omitempty"`
	// Unfinished names the services that the deployment still has to change, remove or wait for. It is not stored.
	Unfinished []string `json:",omitempty"`
}

// ServiceProgress is the state of one service during a deployment.
type ServiceProgress struct {
	Name string
	// Result is empty while the deployment waits for the service. State then says how far its tasks have come.
	Result ReleaseResult `json:",omitempty"`
	State  string        `json:",omitempty"`
	// IsRollingBack is set while the cluster rolls back the service's update.
	IsRollingBack bool `json:",omitempty"`
	// Task is a task that does not run yet, preferably one with an error. Note is a message about the whole update.
	Task *TaskProgress `json:",omitempty"`
	Note string        `json:",omitempty"`
}

// TaskProgress is the state of one task on its way to running.
type TaskProgress struct {
	Label string
	State string
	Step  int    `json:",omitempty"`
	Err   string `json:",omitempty"`
}

// DeploymentError says why a deployment has failed.
type DeploymentError struct {
	// Message, Status and Reason describe an error that is not about tasks. Status is the HTTP status of a failed request.
	Message string  `json:",omitempty"`
	Status  int     `json:",omitempty"`
	Reason  *Reason `json:",omitempty"`

	// The other fields are set instead if services have not converged.
	Result   ReleaseResult   `json:",omitempty"`
	Services []FailedService `json:",omitempty"`
	Skipped  []string        `json:",omitempty"`
	Next     string          `json:",omitempty"`
}

// FailedService says why one service of a deployment has not converged.
type FailedService struct {
	Name   string
	Result ReleaseResult
	Reason string
	// TaskID names the task that shows the problem. Details describes that task, and Outcome is Reason without that cause.
	TaskID  string   `json:",omitempty"`
	Details []string `json:",omitempty"`
	Outcome string   `json:",omitempty"`
}
