package docker

import (
	"context"
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

// ProbePorts checks whether this node's tasks accept TCP connections on the given ports. containers maps task IDs to
// container IDs, and may include the tasks of other nodes. The readiness probe cannot answer this, because it does not
// run for a task with a health check, and because published ports can change while a task runs.
func (e *Executor) ProbePorts(ctx context.Context, containers map[string]string, ports []uint16) map[string]api.RouteProbe {
	state := e.probes.sockets.nodeState()
	if state == nil {
		return nil
	}
	found := map[string]api.RouteProbe{}
	for taskID, containerID := range containers {
		a := state.Tasks[taskID]
		if a == nil {
			continue
		}
		c, in, _, err := e.inspect(ctx, containerID)
		if err != nil || in == nil || c.Phase != task.Running || c.PID <= 0 {
			continue
		}
		hosts := addresses(in)
		if addr := ingressAddr(state, a.Task); addr.IsValid() {
			hosts = []string{addr.String()}
		}
		sockets, _ := e.probes.sockets.listeners(c.PID, "tcp") // After an error, connections decide.
		found[taskID] = probeSockets(sockets, ports, func(port uint16) portState { return e.probes.probePort(ctx, hosts, port) })
	}
	return found
}

// probeSockets finds out which ports are open, given the listening sockets of a task. It calls dial only if it sees no
// socket that clients can reach, which is also the case for a runtime with its own network stack.
func probeSockets(sockets []netip.AddrPort, ports []uint16, dial func(port uint16) portState) (found api.RouteProbe) {
	var reachable []uint16
	hasSocket := map[uint16]bool{}
	for _, s := range sockets {
		hasSocket[s.Port()] = true
		if !s.Addr().Unmap().IsLoopback() {
			reachable = append(reachable, s.Port())
		}
	}
	slices.Sort(reachable)
	reachable = slices.Compact(reachable)
	for _, port := range ports {
		state := refuses
		if _, isReachable := slices.BinarySearch(reachable, port); isReachable {
			state = accepts
		} else if len(reachable) == 0 {
			state = dial(port)
		}
		switch state {
		case accepts:
			found.Open = append(found.Open, port)
		case refuses:
			found.Closed = append(found.Closed, port)
			if hasSocket[port] {
				found.Loopback = append(found.Loopback, port)
			}
		}
	}
	found.Others = reachable[:min(len(reachable), maxOtherPorts)]
	return found
}
