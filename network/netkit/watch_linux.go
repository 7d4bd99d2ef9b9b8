package netkit

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/mdlayher/netlink"
	"go.uber.org/zap"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"shoal/internal/notify"
)

const (
	// debounce collects the many small changes that a firewall tool makes at once.
	debounce = 50 * time.Millisecond
	// minPauseFactor times the duration of the last check is the least pause after it, so
	// that constant firewall changes cost little CPU time.
	minPauseFactor = 10
)

// newGen is the message that ends every change of the nftables ruleset.
const newGen = unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWGEN

// OnFirewallChange calls check at once, soon after another program changed the nftables
// ruleset, and every so often besides. It returns nil when ctx ends.
func OnFirewallChange(ctx context.Context, log *zap.Logger, every time.Duration, check func()) error {
	events, stop, err := firewallEvents()
	if err != nil {
		// Polling works without events.
		log.Warn("cannot watch the firewall for changes", zap.Error(err))
	} else {
		defer stop()
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		// The first check covers changes from before the subscription.
		start := time.Now()
		check()
		if !notify.Sleep(ctx, minPauseFactor*time.Since(start)) {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		case <-events:
			if !notify.Sleep(ctx, debounce) {
				return nil
			}
			drain(events)
		}
	}
}

func drain(c <-chan struct{}) {
	select {
	case <-c:
	default:
	}
}

// firewallEvents signals changes by other programs; several may coalesce.
func firewallEvents() (<-chan struct{}, func(), error) {
	comm, err := os.ReadFile("/proc/self/comm")
	if err != nil {
		return nil, nil, fmt.Errorf("read this program's name: %w", err)
	}
	own := strings.TrimSuffix(string(comm), "\n")
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("open netlink: %w", err)
	}
	if err := errors.Join(onlyGenerations(conn), conn.JoinGroup(unix.NFNLGRP_NFTABLES)); err != nil {
		_ = conn.Close()
		return nil, nil, fmt.Errorf("subscribe to nftables: %w", err)
	}
	events := make(chan struct{}, 1)
	var reader sync.WaitGroup
	reader.Go(func() {
		for {
			msgs, err := conn.Receive()
			// An overflow means that messages were lost; any other error comes from
			// closing.
			overflow := errors.Is(err, unix.ENOBUFS)
			if err != nil && !overflow {
				return
			}
			if overflow || foreign(msgs, own) {
				select {
				case events <- struct{}{}:
				default:
				}
			}
		}
	})
	return events, func() { _ = conn.Close(); reader.Wait() }, nil
}

// onlyGenerations makes the kernel drop all messages but the one that ends a change:
// loading a large table would otherwise send us a copy of each element.
func onlyGenerations(conn *netlink.Conn) error {
	// BPF loads in network byte order; the message type is in the machine's.
	typ := binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, newGen))
	prog, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: 4, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(typ), SkipFalse: 1},
		bpf.RetConstant{Val: ^uint32(0)},
		bpf.RetConstant{Val: 0},
	})
	if err != nil {
		return err
	}
	return conn.SetBPF(prog)
}

// foreign reports whether any of the changes was made by a program with another name than own.
// The kernel also reports the thread, but by a number that means nothing in a PID namespace.
func foreign(msgs []netlink.Message, own string) bool {
	for _, m := range msgs {
		if m.Header.Type != newGen || len(m.Data) < 4 {
			continue
		}
		ad, err := netlink.NewAttributeDecoder(m.Data[4:])
		if err != nil {
			return true
		}
		name := ""
		for ad.Next() {
			if ad.Type() == unix.NFTA_GEN_PROC_NAME {
				name = ad.String()
			}
		}
		if name != own {
			return true
		}
	}
	return false
}
