// Package events has the events and the error that the leader reports about a deployment.
package events

import (
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/health"
)

// Event is an Entry, or a step that only a client takes, such as a build. String returns the text that the CLI and the
// console show for it, without a final newline; the text is empty if there is nothing to show.
type Event interface{ fmt.Stringer }

// Entry is an event as the log of a deployment has it.
type Entry api.DeploymentEvent

// EntryOf returns an event as an entry, which has no type if the event is about a step of the client.
func EntryOf(event Event) Entry {
	entry, _ := event.(Entry)
	return entry
}

// Warning reports a problem that does not stop the deployment.
func Warning(text string) Entry { return Entry{Type: api.EventWarning, Text: text} }

// Notice reports a step that has no event type of its own.
func Notice(text string) Entry { return Entry{Type: api.EventNotice, Text: text} }

// Writing reports that a step of the plan begins.
func Writing(verb planner.Verb, o api.StackObject) Entry {
	return Entry{Type: api.EventWriting, Verb: string(verb), Kind: o.Kind, Name: o.Name, ID: o.ID}
}

// RemovalFailed reports that an object could not be removed. The removal continues with the next object.
func RemovalFailed(o api.StackObject, reason string) Entry {
	return Entry{Type: api.EventRemovalFailed, Kind: o.Kind, Name: o.Name, ID: o.ID, Detail: reason}
}

// IsOnlyForLog reports whether an entry repeats what the submitter has seen in another form.
func (e Entry) IsOnlyForLog() bool { return e.Type == api.EventOutput || e.Type == api.EventTasks }

func (e Entry) String() string {
	if e.Text != "" {
		return strings.TrimSuffix(e.Text, "\n")
	}
	switch e.Type {
	case api.EventWriting:
		return e.describeStep()
	case api.EventUnchanged:
		return fmt.Sprintf("Updating service %s (id: %s): nothing to change", e.Name, e.ID)
	case api.EventFileUpdated:
		return fmt.Sprintf("Updating %s %s to version %d", e.Kind, e.Name, e.Version)
	case api.EventRemovalFailed:
		return fmt.Sprintf("Failed to remove %s %s: %s", e.Kind, visible.Text(e.Name), e.Detail)
	case api.EventWaiting:
		return fmt.Sprintf("Service %s waits for %s: %s", e.Name, e.Dependency.Service, e.Dependency.Condition)
	case api.EventReleased:
		return fmt.Sprintf("Release %d of stack %s: %s", e.Release.Number, e.Name, e.Release.Result)
	case api.EventReverting:
		return fmt.Sprintf("Rolling back stack %s to %s", e.Name, e.Detail)
	case api.EventJobKept:
		return fmt.Sprintf("job %s does not run again, because it had completed in release %d: "+
			"to run it, use 'shoal service update --force %[1]s'", e.Name, e.Version)
	case api.EventStopping:
		if e.Detail == "" {
			return "Stopping service " + e.Name
		}
		return fmt.Sprintf("Stopping service %s: %s takes over its data", visible.Text(e.Name), e.Detail)
	}
	return ""
}

func (e Entry) describeStep() string {
	switch verb := planner.Verb(e.Verb); {
	case verb == planner.VerbRemove:
		return fmt.Sprintf("Removing %s %s", e.Kind, visible.Text(e.Name))
	case e.Kind == api.KindStackVariables:
		return "Restoring variables " + e.Name
	case verb == planner.VerbRestore && e.Kind != api.KindService:
		return fmt.Sprintf("Returning %s %s to version %d", e.Kind, e.Name, e.Version)
	case e.ID == "":
		return fmt.Sprintf("Creating %s %s", e.Kind, e.Name)
	case e.Kind == api.KindService:
		return fmt.Sprintf("Updating service %s (id: %s)", e.Name, e.ID)
	case e.Kind == api.KindNetwork:
		return "Updating network " + e.Name
	}
	return "" // A secret or config gets EventFileUpdated if its data has changed.
}

// FrameOf returns the progress of a deployment in the form that the display of a single service has.
func FrameOf(p *api.DeploymentProgress) health.Frame {
	frame := health.Frame{Overall: p.Services, Note: p.Note}
	for _, task := range p.Tasks {
		frame.Slots = append(frame.Slots, health.Slot(task))
	}
	return frame
}

// HowToFollow is the advice for a user who stops waiting for a deployment.
func HowToFollow(stack string) string {
	return fmt.Sprintf("the cluster continues the deployment: follow it with 'shoal stack watch %s', or revert it with 'shoal stack cancel %[1]s'", stack)
}
