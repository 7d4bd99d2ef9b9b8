//go:build linux

package overlay

import (
	"errors"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mdlayher/netlink"
	"go.uber.org/zap/zaptest"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// withPeerAt returns the state of a node whose only peer was at 192.0.2.2, and now has the given IP address.
func withPeerAt(addr string) *api.NodeState {
	s := dual(many("192.0.2.1", addr))
	peer := s.Peers["peer0"]
	peer.Underlay.Former = netip.MustParseAddr("192.0.2.2")
	s.Peers["peer0"] = peer
	return s
}

// routeAndNeighborEvents returns the types of the kernel's route and neighbor events during change, in order.
func routeAndNeighborEvents(t *testing.T, change func()) (events []netlink.HeaderType) {
	t.Helper()
	groups := uint32(unix.RTMGRP_NEIGH | unix.RTMGRP_IPV4_ROUTE | unix.RTMGRP_IPV6_ROUTE)
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, &netlink.Config{Groups: groups})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	change()
	// The kernel queues each event before it confirms the change, so the first timeout marks the end.
	for {
		if err := conn.SetReadDeadline(time.Now().Add(time.Second)); err != nil {
			t.Fatal(err)
		}
		messages, err := conn.Receive()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return events
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range messages {
			events = append(events, m.Header.Type)
		}
	}
}

// TestNextHopOutlivesItsRoutes checks that the neighbor entries of a peer's former IP address are removed only
// after all routes use the peer's new IP address.
func TestNextHopOutlivesItsRoutes(t *testing.T) {
	run(t, "ip link add lan type veth peer name lanp; for i in lan lanp; do echo 1 > /proc/sys/net/ipv6/conf/$i/disable_ipv6; done; ip link set lan up; ip link set lanp up; ip addr add 192.0.2.1/24 dev lan")
	t.Cleanup(func() { run(t, "ip link del lan") })
	o := New(zaptest.NewLogger(t))
	t.Cleanup(func() { _ = o.Clear(ctx) })
	movePeer := func(addr string) {
		if err := o.Set(ctx, withPeerAt(addr)); err != nil {
			t.Fatal(err)
		}
	}
	movePeer("192.0.2.2")

	events := routeAndNeighborEvents(t, func() { movePeer("192.0.2.3") })
	firstRemoval := slices.Index(events, unix.RTM_DELNEIGH)
	if firstRemoval < 0 || !slices.Contains(events, unix.RTM_NEWROUTE) {
		t.Fatalf("no route was replaced, or no neighbor entry was removed; the events are %v", events)
	}
	if slices.Contains(events[firstRemoval:], unix.RTM_NEWROUTE) {
		t.Error("a neighbor entry was removed before the last route was replaced")
	}
	neighbors := run(t, "ip neigh show dev shoal0 nud all")
	for hop, want := range map[string]bool{"192.0.2.2 ": false, "fe80::c000:202 ": false, "192.0.2.3 ": true, "fe80::c000:203 ": true} {
		if strings.Contains(neighbors, hop) != want {
			t.Errorf("entry for %s: want %t, but the neighbors are:\n%s", hop, want, neighbors)
		}
	}
}
