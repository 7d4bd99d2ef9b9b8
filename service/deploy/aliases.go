package deploy

import (
	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// These names are those of the packages that the leader uses, too.
type (
	Event            = events.Event
	Warning          = events.Warning
	Notice           = events.Notice
	Logged           = events.Logged
	Writing          = events.Writing
	ServiceUnchanged = events.ServiceUnchanged
	FileUpdated      = events.FileUpdated
	RemovalFailed    = events.RemovalFailed
	Waiting          = events.Waiting
	Progress         = events.Progress
	Released         = events.Released
	RolloutError     = events.RolloutError
	Object           = api.StackObject
	ResolveMode      = planner.ResolveMode
)

const (
	ResolveAlways  = planner.ResolveAlways
	ResolveChanged = planner.ResolveChanged
	ResolveNever   = planner.ResolveNever

	Unchanged = planner.Unchanged
	Create    = planner.Create
	InPlace   = planner.InPlace
	Replace   = planner.Replace
	Remove    = planner.Remove
)

// StackFilter returns a filter for the objects of a stack.
func StackFilter(name string) filters.Args { return observe.StackFilter(name) }
