package events

import (
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/health"
)

// ToLog returns the entry in a deployment's log for an event.
func ToLog(event Event) api.DeploymentEvent {
	entry := api.DeploymentEvent{Type: api.EventNotice, Text: event.String()}
	switch e := event.(type) {
	case Warning:
		entry.Type = api.EventWarning
	case Logged:
		entry.Type = api.EventOutput
	case Writing:
		entry.Type, entry.Verb, entry.Version = api.EventWriting, string(e.Verb), e.Version
		entry.Kind, entry.Name, entry.ID = e.Kind, e.Name, e.ID
	case Stopping:
		entry.Type, entry.Name, entry.Detail = api.EventStopping, e.Service, e.Replacement
	case Reverting:
		entry.Type, entry.Detail = api.EventReverting, e.To
	case ServiceUnchanged:
		entry.Type, entry.Name, entry.ID = api.EventUnchanged, e.Name, e.ID
	case FileUpdated:
		entry.Type, entry.Kind, entry.Name, entry.Version = api.EventFileUpdated, e.Kind, e.Name, e.Version
	case RemovalFailed:
		entry.Type, entry.Detail = api.EventRemovalFailed, e.Reason
		entry.Kind, entry.Name, entry.ID = e.Object.Kind, e.Object.Name, e.Object.ID
	case Waiting:
		entry.Type, entry.Name = api.EventWaiting, e.Service
		entry.Dependency = &api.Dependency{Service: e.Dependency, Condition: string(e.Condition)}
	case Released:
		entry.Type, entry.Release = api.EventReleased, &e.Release
	case Progress:
		entry.Type, entry.Text = api.EventProgress, ""
		entry.Progress = &api.DeploymentProgress{Services: e.Frame.Overall, Note: e.Frame.Note, States: e.Services, Unfinished: e.Unfinished}
		for _, slot := range e.Frame.Slots {
			entry.Progress.Tasks = append(entry.Progress.Tasks, api.TaskProgress(slot))
		}
	}
	return entry
}

// FromLog returns the event for an entry in the log of a stack's deployment.
func FromLog(stack string, e api.DeploymentEvent) Event {
	object := api.StackObject{Kind: e.Kind, Name: e.Name, ID: e.ID}
	switch {
	case e.Type == api.EventWarning:
		return Warning{Text: e.Text}
	case e.Type == api.EventOutput, e.Type == api.EventTasks, e.Type == api.EventStopWaiting:
		return Logged{Text: strings.TrimSuffix(e.Text, "\n")}
	case e.Type == api.EventWriting:
		step := Writing{Verb: planner.Verb(e.Verb), StackObject: object, Version: e.Version}
		if step.String() == e.Text { // An entry without all facts of its step keeps its own text.
			return step
		}
	case e.Type == api.EventStopping:
		return Stopping{Service: e.Name, Replacement: e.Detail}
	case e.Type == api.EventReverting:
		return Reverting{Stack: stack, To: e.Detail}
	case e.Type == api.EventUnchanged:
		return ServiceUnchanged{Name: e.Name, ID: e.ID}
	case e.Type == api.EventFileUpdated:
		return FileUpdated{Kind: e.Kind, Name: e.Name, Version: e.Version}
	case e.Type == api.EventRemovalFailed:
		return RemovalFailed{Object: object, Reason: e.Detail}
	case e.Type == api.EventWaiting && e.Dependency != nil:
		return Waiting{Service: e.Name, Dependency: e.Dependency.Service, Condition: compose.Condition(e.Dependency.Condition)}
	case e.Type == api.EventReleased && e.Release != nil:
		return Released{Stack: stack, Release: *e.Release}
	case e.Type == api.EventProgress && e.Progress != nil:
		frame := health.Frame{Overall: e.Progress.Services, Note: e.Progress.Note}
		for _, task := range e.Progress.Tasks {
			frame.Slots = append(frame.Slots, health.Slot(task))
		}
		return Progress{Frame: frame, Services: e.Progress.States}
	}
	return Notice{Text: e.Text}
}
