package nodenet

import (
	"context"
	"crypto/tls"
	"slices"
	"time"
)

// maxNames is the maximum number of user-specified addresses that a node keeps.
const maxNames = 8

// Reconnect registers this node at a user-specified address outside the WireGuard network. It adds the
// address to the list that the node tries while it has no session with the leader, and returns that list. The
// address is added only if a manager of this cluster answers there.
func (o *Outside) Reconnect(ctx context.Context, addr string) (names []string, err error) {
	addrs := []string{addr}
	if o.Credentials.Expired(time.Now()) {
		// The node can register only after it has renewed its certificate, which it also does at this address.
		verified := func(context.Context, *tls.Conn) (bool, error) { return true, nil }
		if _, err := AskLeader(ctx, o, addrs, o.Credentials.NoCertConfig, verified); err != nil {
			return nil, err
		}
		return o.addName(addr), nil
	}
	if err := o.register(ctx, addrs); err != nil {
		return nil, err
	}
	names = o.addName(addr)
	// Register a second time, to record the node that answers at this address as a Contact. That node may not
	// know that it is reachable at this address.
	return names, o.register(ctx, addrs)
}

// addName puts an address at the front of the list of user-specified addresses, and returns the list.
func (n *Network) addName(addr string) []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	names := unique(slices.Concat([]string{addr}, n.names))
	n.names = names[:min(len(names), maxNames)]
	return n.names
}

// Session returns the number of the node's current session with the leader, or 0 if there is no session. Each
// new session has a higher number.
func (o *Outside) Session() uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.online {
		return 0
	}
	return o.sessions
}
