package nodenet

import "shoal/internal/api"

// OuterAddrs returns where a peer's TLS port may be outside, first those that the user gave to join.
func (n *Network) OuterAddrs(p api.UnderlayPeer) []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return addrsOf(p, n.contacts)
}
