package api

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"
)

// PortChange marks a service whose published TCP ports have other targets than before. The orchestrator runs an update
// for such a change even if no task is replaced, and removes the mark when the update has completed.
type PortChange struct {
	// Former lists these ports with the targets that they had before.
	Former []Port
}

// TargetOf returns the target of a TCP port that the service publishes through the routing mesh, or 0.
func (s *Service) TargetOf(published uint16) uint16 {
	for _, p := range s.Endpoint.Ports {
		if p.PublishedPort == uint32(published) && p.Protocol == swarm.PortConfigProtocolTCP && p.PublishMode != swarm.PortConfigPublishModeHost {
			return uint16(p.TargetPort)
		}
	}
	return 0
}

// FormerPortsOf returns the published ports that still reach a task on their former targets. These are the ports on
// whose new targets the task is not known to listen, if it is an old task or listens on the former target.
func (s *Service) FormerPortsOf(t *Task) (former []Port) {
	if s.PortChange == nil {
		return nil
	}
	for _, p := range s.PortChange.Former {
		if !t.ListensOn(s.TargetOf(p.Published)) && (t.Revision != s.Revision || t.ListensOn(p.Target)) {
			former = append(former, p)
		}
	}
	return former
}

// ListensOn reports whether the task is known to accept connections on a TCP port.
func (t *Task) ListensOn(port uint16) bool {
	return t.Listening != nil && slices.Contains(t.Listening.Open, port)
}

// TargetOf returns the port on which the backend gets the connections to a published port.
func (b *Backend) TargetOf(p Port) uint16 {
	for _, former := range b.FormerPorts {
		if former.Published == p.Published && former.Protocol == p.Protocol {
			return former.Target
		}
	}
	return p.Target
}
