package docker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"

	"github.com/vishvananda/netns"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// dialInside connects to a TCP port from inside the network namespace of a container's process.
func dialInside(ctx context.Context, pid int, containerID string, port uint16) (conn net.Conn, err error) {
	namespace, err := netns.GetFromPid(pid)
	if err != nil {
		return nil, errProcessNotVisible
	}
	defer namespace.Close()
	if !inContainer(pid, containerID) { // This check comes second, because another process may reuse the PID.
		return nil, errProcessNotVisible
	}
	err = netkit.OnOwnThread(func() (err error) {
		if err := netns.Set(namespace); err != nil {
			return fmt.Errorf("enter the network namespace: %w", err)
		}
		// With a literal IP address, the dialer creates the socket on the calling thread.
		var dialer net.Dialer
		conn, err = dialer.DialContext(ctx, "tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if errors.Is(err, syscall.ECONNREFUSED) {
			if address, found := listenerOn(pid, port); found {
				conn, err = dialer.DialContext(ctx, "tcp", address.String())
			}
		}
		return err
	})
	return conn, err
}

// listenerOn finds a listener that is bound only to IPv6 or to a single IP address.
func listenerOn(pid int, port uint16) (address netip.AddrPort, found bool) {
	listeners, _ := netkit.ListenersOf(pid, "tcp") // Without the list, the caller reports the refused connection.
	for _, l := range listeners {
		switch {
		case l.Port() != port:
		case l.Addr() == netip.IPv6Unspecified():
			return netip.AddrPortFrom(netip.IPv6Loopback(), port), true
		default:
			return l, true
		}
	}
	return address, false
}
