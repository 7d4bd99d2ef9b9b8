package engine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"syscall"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/go-connections/nat"
)

const (
	firstEphemeralPort = 32768
	allAddresses       = "0.0.0.0"
)

// bindPorts allocates the host ports of a starting container. No real socket is opened.
func (e *Engine) bindPorts(c *instance) error {
	c.ports = nat.PortMap{}
	if c.host.NetworkMode.IsHost() || c.host.NetworkMode.IsNone() {
		return nil
	}
	for port := range c.config.ExposedPorts {
		c.ports[port] = nil
	}
	for _, port := range slices.Sorted(maps.Keys(c.host.PortBindings)) {
		for _, binding := range c.host.PortBindings[port] {
			binding.HostIP = cmp.Or(binding.HostIP, allAddresses)
			if binding.HostPort == "" || binding.HostPort == "0" {
				binding.HostPort = strconv.Itoa(firstEphemeralPort + e.lastPort)
				e.lastPort++
			}
			if e.portInUse(port.Proto(), binding) {
				return internalError("Bind for %s failed: port is already allocated", net.JoinHostPort(binding.HostIP, binding.HostPort))
			}
			c.ports[port] = append(c.ports[port], binding)
		}
	}
	return nil
}

func (e *Engine) portInUse(protocol string, wanted nat.PortBinding) bool {
	overlaps := func(b nat.PortBinding) bool {
		return b.HostPort == wanted.HostPort && (b.HostIP == wanted.HostIP || b.HostIP == allAddresses || wanted.HostIP == allAddresses)
	}
	for _, c := range e.containers {
		for port, bindings := range c.ports {
			if port.Proto() == protocol && slices.ContainsFunc(bindings, overlaps) {
				return true
			}
		}
	}
	return false
}

func (c *instance) listedPorts() []container.Port {
	listed := []container.Port{}
	for _, port := range slices.Sorted(maps.Keys(c.ports)) {
		entry := container.Port{PrivatePort: uint16(port.Int()), Type: port.Proto()}
		if len(c.ports[port]) == 0 {
			listed = append(listed, entry)
		}
		for _, binding := range c.ports[port] {
			entry.IP = binding.HostIP
			entry.PublicPort = uint16(nat.Port(binding.HostPort).Int())
			listed = append(listed, entry)
		}
	}
	return listed
}

// Dial connects to a port of a container, for a port probe. The connection is closed already and carries no data.
// Dial and Listeners ask the host's kernel, so they work while the engine hangs.
func (e *Engine) Dial(_ context.Context, network, address string) (net.Conn, error) {
	target, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	failed := func(reason syscall.Errno) error {
		return &net.OpError{Op: "dial", Net: network, Addr: net.TCPAddrFromAddrPort(target), Err: os.NewSyscallError("connect", reason)}
	}
	c, ok := e.At(target.Addr())
	if !ok {
		return nil, failed(syscall.EHOSTUNREACH)
	}
	if !e.listensIn(c, target.Port()) {
		return nil, failed(syscall.ECONNREFUSED)
	}
	client, server := net.Pipe()
	return client, server.Close()
}

// Listeners returns the addresses on which the container with a process listens. Applications listen with IPv4 and IPv6.
func (e *Engine) Listeners(pid int, protocol string) ([]netip.AddrPort, error) {
	e.mu.Lock()
	defer e.unlock()
	for _, c := range e.containers {
		switch p := c.process; {
		case p == nil || p.pid != pid:
		case p.listening && protocol == "tcp":
			return []netip.AddrPort{netip.AddrPortFrom(netip.IPv4Unspecified(), c.app.Port), netip.AddrPortFrom(netip.IPv6Unspecified(), c.app.Port)}, nil
		default:
			return nil, nil
		}
	}
	return nil, fmt.Errorf("process %d: %w", pid, os.ErrNotExist)
}
