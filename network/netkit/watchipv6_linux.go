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

// WatchIPv6 calls changed when an IPv6 address of this host comes, goes, or gets other flags, and once when it
// has begun to watch. It returns when ctx ends, or with the first error.
func WatchIPv6(ctx context.Context, changed func()) error {
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, nil)
	if err != nil {
		return fmt.Errorf("open netlink: %w", err)
	}
	defer conn.Close()
	if err := conn.JoinGroup(unix.RTNLGRP_IPV6_IFADDR); err != nil {
		return fmt.Errorf("subscribe to IPv6 addresses: %w", err)
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	changed()
	for {
		news, err := conn.Receive()
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, unix.ENOBUFS), slices.ContainsFunc(news, aboutHost): // ENOBUFS: the kernel has dropped messages
			changed()
		case err != nil:
			return fmt.Errorf("receive changes of IPv6 addresses: %w", err)
		}
	}
}

// aboutHost reports whether a message may be about an address that other hosts reach. Each container that
// starts or ends causes some that are not.
func aboutHost(m netlink.Message) bool {
	attrs, err := netlink.UnmarshalAttributes(m.Data[min(unix.SizeofIfAddrmsg, len(m.Data)):])
	return err != nil || slices.ContainsFunc(attrs, func(a netlink.Attribute) bool {
		addr, _ := netip.AddrFromSlice(a.Data)
		return a.Type == unix.IFA_ADDRESS && addr.IsGlobalUnicast() && addr != Gateway6
	})
}
