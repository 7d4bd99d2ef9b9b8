package api

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/sets"
)

// PortChange marks a service whose published TCP ports have other targets than before. The orchestrator runs an update
// for such a change even if no task is replaced, and removes the mark when the update has completed.
type PortChange struct {
	// Former lists these ports with the targets that they had before.
	Former []Port
}

// TCPTargets returns the targets of the TCP ports that the service publishes through the routing mesh, by published port.
func (s *Service) TCPTargets() map[uint16]uint16 {
	targets := map[uint16]uint16{}
	for _, p := range s.Endpoint.Ports {
		if p.Protocol == swarm.PortConfigProtocolTCP && p.PublishMode != swarm.PortConfigPublishModeHost {
			targets[uint16(p.PublishedPort)] = uint16(p.TargetPort)
		}
	}
	return targets
}

// FormerPortsOf returns the published ports that still reach a task on their former targets. These are the ports on
// whose new targets the task is not known to listen, if it is an old task or listens on the former target.
func (s *Service) FormerPortsOf(t *Task) (former []Port) {
	if s.PortChange == nil {
		return nil
	}
	targets, open := s.TCPTargets(), t.OpenPorts()
	for _, p := range s.PortChange.Former {
		if !open[targets[p.Published]] && (t.Revision != s.Revision || open[p.Target]) {
			former = append(former, p)
		}
	}
	return former
}

// OpenPorts returns the TCP ports on which the task is known to accept connections.
func (t *Task) OpenPorts() map[uint16]bool {
	if t.Listening == nil {
		return nil
	}
	return sets.Of(t.Listening.Open)
}

// FormerTargets returns the targets of FormerPorts, by published TCP port.
func (e *Endpoint) FormerTargets() map[uint16]uint16 { return targetsOf(e.FormerPorts) }

// Targets returns the former targets by published TCP port. c may be nil.
func (c *PortChange) Targets() map[uint16]uint16 {
	if c == nil {
		return nil
	}
	return targetsOf(c.Former)
}

func targetsOf(ports []Port) map[uint16]uint16 {
	targets := map[uint16]uint16{}
	for _, p := range ports {
		targets[p.Published] = p.Target
	}
	return targets
}
