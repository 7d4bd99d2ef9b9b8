package events

import (
	"strings"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
)

// named lists the object types that an event filter can match by a prefix of the object's ID or name.
var named = []events.Type{
	events.ContainerEventType, events.PluginEventType, events.VolumeEventType, events.NetworkEventType, events.ImageEventType,
	events.DaemonEventType, events.NodeEventType, events.ServiceEventType, events.SecretEventType, events.ConfigEventType,
}

// Match reports whether an event matches a client's filters. As in the Docker engine, every filter must
// match, regardless of the event's type.
func Match(f filters.Args, m *events.Message) bool {
	if !f.ExactMatch("type", string(m.Type)) || !f.ExactMatch("scope", m.Scope) {
		return false
	}
	if action, _, _ := strings.Cut(string(m.Action), ":"); !f.ExactMatch("event", string(m.Action)) && !f.ExactMatch("event", action) {
		return false
	}
	for _, t := range named {
		if !f.FuzzyMatch(string(t), m.Actor.ID) && !f.FuzzyMatch(string(t), m.Actor.Attributes["name"]) {
			return false
		}
	}
	return !f.Contains("label") || f.MatchKVList("label", m.Actor.Attributes)
}

// OnlyCluster reports whether a filter excludes all events from the local Docker engine.
func OnlyCluster(f filters.Args) bool {
	if f.Contains("scope") && !f.ExactMatch("scope", "local") {
		return true
	}
	if !f.Contains("type") {
		return false
	}
	for _, t := range f.Get("type") {
		switch events.Type(t) {
		case events.NodeEventType, events.ServiceEventType, events.SecretEventType, events.ConfigEventType:
		default:
			return false
		}
	}
	return true
}
