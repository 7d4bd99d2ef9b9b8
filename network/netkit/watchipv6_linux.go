package netkit

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// WatchIPv6 calls changed when an IPv6 address of this host is added, is removed or changes its flags, and
// once when watching has started. It returns when ctx is canceled or an error occurs.
func WatchIPv6(ctx context.Context, changed func()) error {
	return watchAddresses(ctx, changed, unix.RTNLGRP_IPV6_IFADDR)
}

// WatchAddresses is like WatchIPv6, but watches both IPv4 and IPv6 addresses.
func WatchAddresses(ctx context.Context, changed func()) error {
	return watchAddresses(ctx, changed, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR)
}

func watchAddresses(ctx context.Context, changed func(), groups ...uint32) error {
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, nil)
	if err != nil {
		return fmt.Errorf("open netlink: %w", err)
	}
	defer conn.Close()
	for _, group := range groups {
		if err := conn.JoinGroup(group); err != nil {
			return fmt.Errorf("subscribe to IP address changes: %w", err)
		}
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	changed()
	for {
		news, err := conn.Receive()
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		// ENOBUFS means that the kernel has dropped messages.
		case errors.Is(err, unix.ENOBUFS), slices.ContainsFunc(news, aboutHost):
			changed()
		case err != nil:
			return fmt.Errorf("receive IP address changes: %w", err)
		}
	}
}

// aboutHost reports whether a netlink message may concern an IP address that other hosts can reach. Every
// container start and stop causes messages about other addresses.
func aboutHost(m netlink.Message) bool {
	attrs, err := netlink.UnmarshalAttributes(m.Data[min(unix.SizeofIfAddrmsg, len(m.Data)):])
	return err != nil || slices.ContainsFunc(attrs, func(a netlink.Attribute) bool {
		addr, _ := netip.AddrFromSlice(a.Data)
		return a.Type == unix.IFA_ADDRESS && addr.IsGlobalUnicast() && addr != Gateway6
	})
}
