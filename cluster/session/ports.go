package session

import "github.com/shoal-cluster/shoal/cluster/api"

// HeldPorts sends the leader the list of ports on this node that are used by something other than the routing
// mesh. The latest list is sent again at the start of each session.
func (o *Outbox) HeldPorts(held api.HeldPorts) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.held, o.unsentHeld = &held, true
	o.ready.Notify()
}

// MayHave returns the connected nodes on which something other than the routing mesh may be using one of the
// given ports. This includes nodes that have not reported their used ports yet.
func (s *Server) MayHave(ports []api.Port) (nodeIDs []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, c := range s.sessions {
		held := c.held.Load()
		for _, p := range ports {
			if held.MayHave(p.Protocol, p.Published) {
				nodeIDs = append(nodeIDs, id)
				break
			}
		}
	}
	return nodeIDs
}
