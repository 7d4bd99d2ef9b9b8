package deploy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

// Event is a step in the progress of a deployment. It has one of the types in this file. String returns the text that
// the CLI shows for it, without a final newline; the text is empty if there is nothing to show.
type Event interface {
	fmt.Stringer
	event()
}

// Warning is a problem that does not stop the deployment.
type Warning struct{ Text string }

// Applying is the event that reports that the deployment plan has passed all checks, and that its first step
// is about to run.
type Applying struct{ Plan *Plan }

// Writing is the event that reports that the API request for one step of the deployment plan is about to be sent.
type Writing struct{ Operation Operation }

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
	Object Object
	Reason string
}

// PreviewRemoved is the event that reports that a removed stack was a preview environment. The leader removes
// the preview environment's volumes.
type PreviewRemoved struct{ Stack string }

// Waiting means that a service is not created or updated until another service meets a condition.
type Waiting struct {
	Service, Dependency string
	Condition           compose.Condition
}

// Progress is the state of the services that were created or updated so far. It is sent at least when the state changes.
type Progress struct {
	Frame health.Frame
	// unfinished is set on the leader; see waiter.unfinished.
	unfinished []string
}

// Detached is the event that reports that the client stopped waiting for the services because its context was
// canceled. The cluster continues the deployment.
type Detached struct{ Stack string }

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

// PreviewStarted means that the cluster has created or renewed a preview environment.
type PreviewStarted struct {
	Preview api.StackPreview
	Hosts   []string
}

// PreviewWaiting means that an earlier preview environment with the same name is still being removed.
type PreviewWaiting struct{ Stack string }

// BuildSkipped means that a service already runs an image that was built from the same files.
type BuildSkipped struct{ Service string }

// BuildStarted means that a node has begun to build an image. It is sent again if the build is retried.
type BuildStarted struct{ Service, Node, Platform string }

// BuildOutput is a piece of a build's output, which need not end with a newline.
type BuildOutput struct{ Service, Text string }

// BuildEnded means that the build for one platform is over. Err is nil if it has succeeded.
type BuildEnded struct {
	Service, Platform string
	Err               error
}

func (e Warning) String() string { return e.Text }
func (e Notice) String() string  { return e.Text }
func (e Logged) String() string  { return e.Text }

func (e Applying) String() string {
	if e.Plan.release == 0 {
		return ""
	}
	return fmt.Sprintf("Rolling back stack %s to release %d", e.Plan.Stack, e.Plan.release)
}

func (e Writing) String() string {
	switch op := e.Operation; {
	case op.text != "":
		return op.text
	case op.Verb == VerbRemove:
		return fmt.Sprintf("Removing %s %s", op.Kind, visible.Text(op.Name))
	case op.takeover != nil:
		return fmt.Sprintf("Stopping service %s: %s takes over its data", visible.Text(op.Name), op.takeover.replacement().Name)
	case op.Kind == api.KindStackVariables:
		return "Restoring variables " + op.Name
	case op.Verb == VerbRestore && op.Kind != api.KindService:
		return fmt.Sprintf("Returning %s %s to version %d", op.Kind, op.Name, op.version)
	case op.ID == "":
		return fmt.Sprintf("Creating %s %s", op.Kind, op.Name)
	case op.Kind == api.KindService:
		return fmt.Sprintf("Updating service %s (id: %s)", op.Name, op.ID)
	case op.Kind == api.KindNetwork:
		return "Updating network " + op.Name
	}
	return "" // Print nothing for a secret or config here. A separate FileUpdated event is sent if its data has changed.
}

func (e ServiceUnchanged) String() string {
	return fmt.Sprintf("Updating service %s (id: %s): nothing to change", e.Name, e.ID)
}

func (e FileUpdated) String() string {
	return fmt.Sprintf("Updating %s %s to version %d", e.Kind, e.Name, e.Version)
}

func (e RemovalFailed) String() string {
	return fmt.Sprintf("Failed to remove %s %s: %s", e.Object.Kind, visible.Text(e.Object.Name), e.Reason)
}

func (e PreviewRemoved) String() string {
	return fmt.Sprintf("Removing preview %s with its volumes", e.Stack)
}

func (e Waiting) String() string {
	return fmt.Sprintf("Service %s waits for %s: %s", e.Service, e.Dependency, e.Condition)
}

func (e Progress) String() string { return strings.Join(e.Frame.Overall, "\n") }

func (e Detached) String() string {
	return fmt.Sprintf("Operation continuing in background.\nUse `shoal stack ps %s` to check progress.", e.Stack)
}

func (e Released) String() string {
	return fmt.Sprintf("Release %d of stack %s: %s", e.Release.Number, e.Stack, e.Release.Result)
}

func (e PreviewStarted) String() string {
	p := e.Preview
	text := fmt.Sprintf("Preview %s of stack %s stays until %s", p.Stack, p.Of, p.Until.Local().Format("2006-01-02 15:04 MST"))
	if len(e.Hosts) > 0 {
		text += "\nIts hosts: " + strings.Join(slices.Compact(slices.Sorted(slices.Values(e.Hosts))), ", ")
	}
	return text
}

func (e PreviewWaiting) String() string {
	return fmt.Sprintf("Waiting until the earlier preview %s is removed", e.Stack)
}

func (e BuildSkipped) String() string {
	return fmt.Sprintf("Building service %s: nothing has changed", e.Service)
}

func (e BuildStarted) String() string {
	return fmt.Sprintf("Building service %s on node %s (%s)", e.Service, e.Node, e.Platform)
}

func (e BuildOutput) String() string { return strings.TrimSuffix(e.Text, "\n") }
func (BuildEnded) String() string    { return "" }

func (Warning) event()          {}
func (Notice) event()           {}
func (Logged) event()           {}
func (Applying) event()         {}
func (Writing) event()          {}
func (ServiceUnchanged) event() {}
func (FileUpdated) event()      {}
func (RemovalFailed) event()    {}
func (PreviewRemoved) event()   {}
func (Waiting) event()          {}
func (Progress) event()         {}
func (Detached) event()         {}
func (Released) event()         {}
func (PreviewStarted) event()   {}
func (PreviewWaiting) event()   {}
func (BuildSkipped) event()     {}
func (BuildStarted) event()     {}
func (BuildOutput) event()      {}
func (BuildEnded) event()       {}
