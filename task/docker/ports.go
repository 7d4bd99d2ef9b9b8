package docker

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-connections/nat"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// A port in host mode is published by the Docker Engine if the task is on the engine's bridge network, and by
// shoal's routing mesh if the task is on cluster networks. The engine detects ports that are already in use.
// The mesh would silently take such a port from its owner, so these ports are checked beforehand. The engine
// also does not detect ports that the mesh forwards to standalone containers.

// Ports finds out which ports of the host are taken, and chooses free ports.
type Ports struct {
	// Republished is notified when the result of Config.Published may have changed. Notifications are sent
	// only while Executor.Watch is running.
	Republished notify.Chan

	conn      *Connection
	hostOwner func(api.Port) (string, error) // see Config.PortOwner
	meshPorts func(netip.Addr) []api.Port    // see Config.Published
	// choosing is held from the time that a task's host ports are chosen until the task's container is created.
	choosing sync.Mutex
}

// checkPorts returns an error if a host-mode port of a task is not available. A task that will start later
// may be prepared while other tasks still use its ports, because the managers start it only after those tasks
// have exited.
func (ps *Ports) checkPorts(ctx context.Context, s *api.NodeState, a *api.Assignment, cc *compiled) error {
	ports := cc.host.PortBindings
	switch {
	case len(ports) == 0:
		return nil
	case startsLater(a.Task):
		return ps.portsFree(ctx, withoutPortsOfTasks(ports, s, a.Task))
	case len(cc.networks) > 0:
		return ps.portsFree(ctx, ports)
	}
	return ps.meshPortsFree(ctx, ports)
}

// withoutPortsOfTasks removes from a port map the host ports that other tasks on this node may use until the
// task t starts.
func withoutPortsOfTasks(ports nat.PortMap, s *api.NodeState, t *api.Task) nat.PortMap {
	rest := nat.PortMap{}
	held, isAnyHeld := portsOfOtherTasks(s, t)
	for port, bindings := range ports {
		rest[port] = slices.DeleteFunc(slices.Clone(bindings), func(b nat.PortBinding) bool {
			number, err := strconv.ParseUint(b.HostPort, 10, 16)
			return err == nil && (isAnyHeld || held[api.SocketPort{Protocol: port.Proto(), Number: uint16(number)}])
		})
	}
	return rest
}

// portsOfOtherTasks returns the host ports that tasks other than t may be using. This includes earlier tasks in the
// same slot that have just exited, because the engine may still be releasing their ports. isAnyHeld is set if
// the slot has an active task on the host network, whose ports are unknown.
func portsOfOtherTasks(s *api.NodeState, t *api.Task) (held map[api.SocketPort]bool, isAnyHeld bool) {
	held = map[api.SocketPort]bool{}
	for _, other := range s.Tasks {
		o := other.Task
		if o.ID == t.ID || other.Revision == nil || o.Status.State == swarm.TaskStateRejected {
			continue
		}
		sameSlot, ended := o.ServiceID == t.ServiceID && o.Slot == t.Slot, api.Terminal(o.Status.State)
		spec := &other.Revision.Spec
		if sameSlot || !ended {
			for _, p := range portConfigs(hostModePorts(spec)) {
				held[api.SocketPort{Protocol: string(p.Protocol), Number: uint16(p.PublishedPort)}] = true
			}
		}
		onHost := slices.ContainsFunc(api.PredefinedOf(&spec.TaskTemplate), func(n *api.Network) bool { return n.Spec.Name == "host" })
		isAnyHeld = isAnyHeld || sameSlot && !ended && onHost
	}
	return held, isAnyHeld
}

// portsFree returns an error if a container or another process on this host already uses one of the ports.
func (ps *Ports) portsFree(ctx context.Context, ports nat.PortMap) error {
	bound := boundPorts(ports)
	if len(bound) == 0 {
		return nil
	}
	publishers, err := ps.Publishers(ctx)
	if err != nil {
		return err
	}
	for _, p := range bound {
		if name := publishers.Of(p); name != "" {
			return ps.portTaken(ctx, p, "container "+name)
		}
		if ps.hostOwner == nil {
			continue
		}
		if owner, err := ps.hostOwner(p); err != nil {
			return fmt.Errorf("find out which program uses port %s: %w", p.Name(), err)
		} else if owner != "" {
			return ps.portTaken(ctx, p, owner)
		}
	}
	return nil
}

// meshPortsFree returns an error if the routing mesh already forwards one of the ports to a standalone
// container. Other port conflicts are left for the engine to detect, because a previous task may still be
// releasing the port.
func (ps *Ports) meshPortsFree(ctx context.Context, ports nat.PortMap) error {
	bound := boundPorts(ports)
	if len(bound) == 0 {
		return nil
	}
	all, err := ps.Publishers(ctx)
	if err != nil {
		return err
	}
	for _, p := range bound {
		for _, o := range all[api.SocketPort{Protocol: p.Protocol, Number: p.Published}] {
			if o.byMesh && o.Overlaps(p) {
				return ps.portTaken(ctx, p, "container "+o.container)
			}
		}
	}
	return nil
}

// boundPorts returns the host ports in a Docker port map, each with the host IP address that it is bound to.
func boundPorts(ports nat.PortMap) (out []api.Port) {
	for _, p := range slices.Sorted(maps.Keys(ports)) {
		for _, b := range ports[p] {
			number, err := strconv.ParseUint(b.HostPort, 10, 16)
			if err != nil {
				continue // The host port has not been assigned yet.
			}
			out = append(out, api.Port{Protocol: p.Proto(), Target: uint16(p.Int()), Published: uint16(number), HostIPs: hostIPs(b.HostIP)})
		}
	}
	return out
}

// hostIPs parses the host IP address of a Docker port binding. It returns nil if the port is bound to all addresses.
func hostIPs(text string) []netip.Addr {
	if a, err := netip.ParseAddr(text); err == nil && !a.IsUnspecified() {
		return []netip.Addr{a.Unmap()}
	}
	return nil
}

// maxPortAttempts is the maximum number of attempts to find an unused host port.
const maxPortAttempts = 32

// choosePorts picks free host ports for a task on cluster networks whose spec does not specify the port
// numbers, as the Docker engine does for its bridge network. The chosen ports are stored in a container
// label, because container lists would not show them otherwise. The caller must call the returned function
// once the container exists. Until then, other tasks cannot choose ports.
func (ps *Ports) choosePorts(ctx context.Context, s *api.NodeState, cc *compiled) (made func(), err error) {
	if !hasUnassignedPort(cc.host.PortBindings) {
		return func() {}, nil
	}
	ps.choosing.Lock()
	defer func() {
		if err != nil {
			ps.choosing.Unlock()
		}
	}()
	chosen := nat.PortMap{}
	for port, bindings := range cc.host.PortBindings {
		for i, b := range bindings {
			if b.HostPort != "" {
				continue
			}
			number, err := ps.choosePort(ctx, s, port.Proto(), cc.host.PortBindings)
			if err != nil {
				return nil, fmt.Errorf("choose a port of this node for %s: %w", port, err)
			}
			bindings[i].HostPort = strconv.Itoa(int(number))
			chosen[port] = append(chosen[port], bindings[i])
		}
	}
	cc.config.Labels[labelPorts] = portList(chosen)
	return ps.choosing.Unlock, nil
}

// hasUnassignedPort reports whether any port binding has no host port number yet.
func hasUnassignedPort(ports nat.PortMap) bool {
	for _, bindings := range ports {
		if slices.ContainsFunc(bindings, func(b nat.PortBinding) bool { return b.HostPort == "" }) {
			return true
		}
	}
	return false
}

// choosePort finds a port that is not used by any process, container or published port.
func (ps *Ports) choosePort(ctx context.Context, s *api.NodeState, protocol string, own nat.PortMap) (number uint16, err error) {
	for range maxPortAttempts {
		if number, err = unusedPort(protocol); err != nil {
			return 0, err
		}
		one := nat.PortMap{nat.Port("1/" + protocol): {{HostPort: strconv.Itoa(int(number))}}}
		if published(own, protocol, number) || inMesh(s, protocol, number) {
			err = fmt.Errorf("port %d/%s is published already", number, protocol)
		} else if err = ps.portsFree(ctx, one); err == nil {
			return number, nil
		} else if !errdefs.IsConflict(err) {
			return 0, err
		}
	}
	return 0, err
}

// unusedPort asks the kernel for a free port. The port comes from the same ephemeral range that Docker Engine uses.
func unusedPort(protocol string) (uint16, error) {
	if protocol == "udp" {
		c, err := net.ListenPacket("udp4", ":0")
		if err != nil {
			return 0, err
		}
		defer c.Close()
		return c.LocalAddr().(*net.UDPAddr).AddrPort().Port(), nil
	}
	l, err := net.Listen("tcp4", ":0")
	if err != nil {
		return 0, err
	}
	defer l.Close()
	return l.Addr().(*net.TCPAddr).AddrPort().Port(), nil
}

// published reports whether a Docker port map binds the given host port.
func published(ports nat.PortMap, protocol string, number uint16) bool {
	return slices.ContainsFunc(portConfigs(ports), func(p swarm.PortConfig) bool {
		return string(p.Protocol) == protocol && p.PublishedPort == uint32(number)
	})
}

// inMesh reports whether the routing mesh publishes a port on every node.
func inMesh(s *api.NodeState, protocol string, number uint16) bool {
	for _, e := range s.Endpoints {
		if slices.ContainsFunc(e.Ports, func(p api.Port) bool { return p.Protocol == protocol && p.Published == number }) {
			return true
		}
	}
	return false
}

// portList formats host ports as the value of the container label labelPorts, such as "49153/tcp,49154/udp".
func portList(ports nat.PortMap) string {
	var all []string
	for _, p := range portConfigs(ports) {
		all = append(all, fmt.Sprintf("%d/%s", p.PublishedPort, p.Protocol))
	}
	return strings.Join(all, ",")
}

// portTaken returns the error for a host port that is already in use. The text matches the error that the
// managers return when they detect the conflict before scheduling.
func (ps *Ports) portTaken(ctx context.Context, p api.Port, owner string) error {
	err := &engineError{text: fmt.Sprintf("port %s is already in use on %s by %s", p.Name(), ps.conn.nodeNameForErrors(ctx), owner), kind: errdefs.ErrConflict}
	return api.WithReason(err, api.Reason{Code: api.ReasonPortInUse, Owner: owner})
}

// nodeNameForErrors returns the name of this node for messages.
func (cn *Connection) nodeNameForErrors(ctx context.Context) string {
	if info, err := cn.Info(ctx); err == nil && info.Name != "" {
		return "node " + info.Name
	}
	return "this node"
}

// portRefused matches the engine's errors for a port that is in use by a process or another container. The
// port number is matched separately, because its format in these errors varies.
var (
	portRefused = lazyregexp.New(`driver failed programming external connectivity .*(?:address already in use|port is already allocated)`)
	portNumber  = lazyregexp.New(`:([0-9]+)\b`)
)

// addPortOwner names the process or container that uses a port, if a container failed to start because of a
// port conflict. The engine reports only the port number. Checking before the start would be too early,
// because the previous task may still be releasing the port.
func (ps *Ports) addPortOwner(ctx context.Context, id string, refusal error) error {
	text := refusal.Error()
	if !portRefused().MatchString(text) {
		return refusal
	}
	c, err := ps.conn.engine(ctx)
	if err != nil {
		return refusal
	}
	in, err := c.ContainerInspect(ctx, id)
	if err != nil || in.HostConfig == nil {
		return refusal
	}
	named := map[string]bool{}
	for _, m := range portNumber().FindAllStringSubmatch(text, -1) {
		named[m[1]] = true
	}
	refused := nat.PortMap{}
	for p, bindings := range in.HostConfig.PortBindings {
		for _, b := range bindings {
			if named[b.HostPort] {
				refused[p] = append(refused[p], b)
			}
		}
	}
	// Keep the engine's original error if the port's owner cannot be found or the port is free again.
	if err := ps.portsFree(ctx, refused); errdefs.IsConflict(err) {
		return err
	}
	return refusal
}
