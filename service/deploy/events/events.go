// Package events has the events and the error that the leader reports about a deployment, and their form in the
// deployment's log.
package events

import (
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/health"
)

// Event is a step in the progress of a deployment. String returns the text that the CLI shows for it, without a final
// newline; the text is empty if there is nothing to show.
type Event interface{ fmt.Stringer }

// Warning is a problem that does not stop the deployment.
type Warning struct{ Text string }

// Writing means that a step of the plan begins.
type Writing struct {
	Verb planner.Verb
	api.StackObject
	// Version is the version of the secret or config that a rollback restores.
	Version uint64
}

// Stopping means that a service stops. Replacement names the service that takes over its data. Without a replacement,
// the service stops until its data is replaced.
type Stopping struct{ Service, Replacement string }

// Reverting means that the revert of a failed or canceled deployment begins. To describes the state that it returns to.
type Reverting struct{ Stack, To string }

// ServiceUnchanged means that a service needs no update.
type ServiceUnchanged struct{ Name, ID string }

// FileUpdated means that a secret or config has got a new version.
type FileUpdated struct {
	Kind    api.Kind
	Name    string
	Version uint64
}

// RemovalFailed means that an object could not be removed. The removal continues with the next object.
type RemovalFailed struct {
	Object api.StackObject
	Reason string
}

// Waiting means that a service is not created or updated until another service meets a condition.
type Waiting struct {
	Service, Dependency string
	Condition           compose.Condition
}

// Progress is the state of the services that were created or updated so far. It is sent at least when the state changes.
type Progress struct {
	Frame    health.Frame
	Services []api.ServiceProgress
	// Unfinished names the services that the deployment still has to change, remove or wait for.
	Unfinished []string
}

// Notice reports a step that has no event type of its own, such as the start of an automatic rollback.
type Notice struct{ Text string }

// Logged is an entry that only the log of a deployment has: output of the client, of a build or of a migration, or the
// progress of tasks. Only Watch sends it.
type Logged struct{ Text string }

// Released means that the cluster has added a release to the stack's history.
type Released struct {
	Stack   string
	Release api.Release
}

func (e Warning) String() string { return e.Text }
func (e Notice) String() string  { return e.Text }
func (e Logged) String() string  { return e.Text }

func (e Writing) String() string {
	switch {
	case e.Verb == planner.VerbRemove:
		return fmt.Sprintf("Removing %s %s", e.Kind, visible.Text(e.Name))
	case e.Kind == api.KindStackVariables:
		return "Restoring variables " + e.Name
	case e.Verb == planner.VerbRestore && e.Kind != api.KindService:
		return fmt.Sprintf("Returning %s %s to version %d", e.Kind, e.Name, e.Version)
	case e.ID == "":
		return fmt.Sprintf("Creating %s %s", e.Kind, e.Name)
	case e.Kind == api.KindService:
		return fmt.Sprintf("Updating service %s (id: %s)", e.Name, e.ID)
	case e.Kind == api.KindNetwork:
		return "Updating network " + e.Name
	}
	return "" // Print nothing for a secret or config here. A separate FileUpdated event is sent if its data has changed.
}

func (e Stopping) String() string {
	if e.Replacement == "" {
		return "Stopping service " + e.Service
	}
	return fmt.Sprintf("Stopping service %s: %s takes over its data", visible.Text(e.Service), e.Replacement)
}

func (e Reverting) String() string { return fmt.Sprintf("Rolling back stack %s to %s", e.Stack, e.To) }

func (e ServiceUnchanged) String() string {
	return fmt.Sprintf("Updating service %s (id: %s): nothing to change", e.Name, e.ID)
}

func (e FileUpdated) String() string {
	return fmt.Sprintf("Updating %s %s to version %d", e.Kind, e.Name, e.Version)
}

func (e RemovalFailed) String() string {
	return fmt.Sprintf("Failed to remove %s %s: %s", e.Object.Kind, visible.Text(e.Object.Name), e.Reason)
}

func (e Waiting) String() string {
	return fmt.Sprintf("Service %s waits for %s: %s", e.Service, e.Dependency, e.Condition)
}

func (e Progress) String() string { return strings.Join(e.Frame.Overall, "\n") }

func (e Released) String() string {
	return fmt.Sprintf("Release %d of stack %s: %s", e.Release.Number, e.Stack, e.Release.Result)
}

// HowToFollow is the advice for a user who stops waiting for a deployment.
func HowToFollow(stack string) string {
	return fmt.Sprintf("the cluster continues the deployment: follow it with 'shoal stack watch %s', or revert it with 'shoal stack cancel %[1]s'", stack)
}
