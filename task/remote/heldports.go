package remote

import (
	"context"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
)

// Each node reports to the leader which host ports are used by something other than the routing mesh. When a
// new service publishes a port, the leader then has to ask only the nodes on which that port may be in use.
const (
	// portScanInterval is how often a node scans for ports that host processes have newly opened. A process that
	// opens a port between two scans may race with a service for that port. The same race exists if the
	// leader asks all nodes, and "shoal doctor" reports both users of the port. A scan takes a quarter of a
	// millisecond, and a node whose ports change constantly sends half as many port lists as heartbeats.
	portScanInterval = time.Second
	// A node scans its ports immediately after a container has started or exited. If that happens constantly,
	// the node pauses between scans for at least minPortScanPause, and for portScanPauseFactor times the duration of the last
	// scan.
	minPortScanPause    = 200 * time.Millisecond
	portScanPauseFactor = 50
	// portScanTimeout limits how long a port scan waits for the engine.
	portScanTimeout = 2 * time.Second
	// releasedPortTTL is how long a released port may stay in the leader's list of used ports. A stale entry only
	// costs one extra request to the node, and ports are often reused soon: programs restart, and tasks with
	// host-mode ports are replaced.
	releasedPortTTL = time.Minute
	// maxHeldPorts limits the length of a node's list of used ports. Hosts typically have tens of such ports.
	// A list of a thousand ports takes 6 KB, about as much as the node's description.
	maxHeldPorts = 1000
)

// WatchPorts calls the tell function with the host ports that may be in use by a process or container (see
// PortOwners), until ctx is canceled. It lists the engine's containers only after a container has started or
// exited.
func (n *Node) WatchPorts(ctx context.Context, tell func(api.HeldPorts)) error {
	var (
		published map[string]string // nil until the engine has answered
		told      *api.HeldPorts
		at        time.Time
	)
	for stale := true; ; {
		if !n.hasPeers() {
			// Without a list, the leader asks this node about each new port. For the only node, that is cheaper than scanning
			// all the time. A node that has no state yet is still opening its own ports, so a list would miss them.
			tell(api.HeldPorts{Incomplete: true})
			told, stale = nil, true
			for range poll.Every(ctx, poll.Relaxed) {
				if n.hasPeers() {
					break
				}
			}
		}
		began, next := time.Now(), poll.Next(portScanInterval)
		if stale {
			bounded, cancel := context.WithTimeout(ctx, portScanTimeout)
			all, err := n.Engine.Ports.Published(bounded)
			cancel()
			if err == nil {
				published, stale = all, false
			}
		}
		if published != nil {
			now := n.heldPorts(published)
			if told == nil || shouldReportPorts(told, &now, time.Since(at)) {
				tell(now)
				told, at = &now, time.Now()
			}
		}
		if !notify.Sleep(ctx, min(max(minPortScanPause, portScanPauseFactor*time.Since(began)), portScanInterval)) {
			return ctx.Err()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-next:
		case <-n.Engine.Ports.Republished:
			stale = true
		}
	}
}

// hasPeers reports whether the node has received a state that lists other nodes.
func (n *Node) hasPeers() bool {
	s := n.State()
	return s != nil && len(s.Peers) > 0
}

// heldPorts returns the ports that host processes listen on, plus the ports that containers publish.
func (n *Node) heldPorts(published map[string]string) api.HeldPorts {
	held, err := n.Listeners()
	if err != nil {
		return api.HeldPorts{Incomplete: true}
	}
	for p := range published {
		number, protocol, _ := strings.Cut(p, "/")
		if port, err := strconv.ParseUint(number, 10, 16); err == nil {
			held.Ports[protocol] = append(held.Ports[protocol], uint16(port))
		}
	}
	count := 0
	for protocol, ports := range held.Ports {
		slices.Sort(ports)
		held.Ports[protocol] = slices.Compact(ports)
		count += len(held.Ports[protocol])
	}
	if count > maxHeldPorts {
		return api.HeldPorts{Incomplete: true}
	}
	return held
}

// shouldReportPorts reports whether the node should send a new list of used ports to the leader. after is the time
// since the last list was sent.
func shouldReportPorts(told, now *api.HeldPorts, after time.Duration) bool {
	switch {
	case now.Incomplete:
		return !told.Incomplete
	case told.Incomplete:
		return after >= releasedPortTTL
	case now.Passing != told.Passing:
		return true
	}
	for protocol, ports := range now.Ports {
		if slices.ContainsFunc(ports, func(p uint16) bool { return !told.MayHave(protocol, p) }) {
			return true
		}
	}
	return after >= releasedPortTTL && !reflect.DeepEqual(told, now)
}
