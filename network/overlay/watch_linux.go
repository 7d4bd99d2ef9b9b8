package overlay

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mdlayher/netlink"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// debounce is the delay that batches the many changes that a network manager makes in quick succession.
const debounce = 50 * time.Millisecond

// watchAgain is the delay before subscribing to netlink events again after an error.
const watchAgain = time.Second

// watch reconciles the overlay shortly after a tunnel or a routing rule is removed, until ctx is canceled.
// Network managers remove unknown rules and devices when they start. With polling alone, replies would be
// misrouted until the next check.
func (o *Overlay) watch(ctx context.Context) error {
	said := ""
	for {
		if err := o.watchOnce(ctx); ctx.Err() == nil && err.Error() != said {
			said = err.Error()
			o.log.Warn("cannot watch the tunnel for changes; falling back to polling", zap.Error(err))
		}
		if !notify.Sleep(ctx, watchAgain) {
			return nil
		}
	}
}

func (o *Overlay) watchOnce(ctx context.Context) error {
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, nil)
	if err != nil {
		return fmt.Errorf("open netlink: %w", err)
	}
	defer conn.Close()
	if err := errors.Join(conn.JoinGroup(unix.RTNLGRP_LINK), conn.JoinGroup(unix.RTNLGRP_IPV4_RULE), conn.JoinGroup(unix.RTNLGRP_IPV6_RULE)); err != nil {
		return fmt.Errorf("subscribe to interface and routing rule changes: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	for {
		msgs, err := conn.Receive()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		overflow := errors.Is(err, unix.ENOBUFS)
		if err != nil && !overflow {
			return err
		}
		if !overflow && !concerns(msgs) {
			continue
		}
		if !notify.Sleep(ctx, debounce) {
			return ctx.Err()
		}
		o.reconcile(ctx, true)
	}
}

var watched = []string{netkit.Tunnel, netkit.SecondTunnel, netkit.EncryptedTunnel, netkit.WireGuard}

// concerns reports whether the netlink messages say that a routing rule was removed, or that a tunnel was
// removed or is down.
func concerns(msgs []netlink.Message) bool {
	for _, m := range msgs {
		switch m.Header.Type {
		case unix.RTM_DELRULE:
			return true
		case unix.RTM_DELLINK, unix.RTM_NEWLINK:
			if len(m.Data) < unix.SizeofIfInfomsg {
				continue
			}
			ad, err := netlink.NewAttributeDecoder(m.Data[unix.SizeofIfInfomsg:])
			if err != nil {
				continue
			}
			for ad.Next() {
				if ad.Type() != unix.IFLA_IFNAME || !slices.Contains(watched, ad.String()) {
					continue
				}
				up := binary.NativeEndian.Uint32(m.Data[8:])&unix.IFF_UP != 0
				if m.Header.Type == unix.RTM_DELLINK || !up {
					return true
				}
			}
		}
	}
	return false
}
