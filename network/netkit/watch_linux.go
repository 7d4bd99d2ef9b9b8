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

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	// debounce is the delay that batches the many small changes that a firewall tool makes in quick succession.
	debounce = 50 * time.Millisecond
	// minPauseFactor limits the CPU time spent when the firewall changes constantly: the pause after a check
	// is at least minPauseFactor times the duration of the check.
	minPauseFactor = 10
)

// newGen is the type of the netlink message that the kernel sends at the end of every nftables ruleset change.
const newGen = unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWGEN

// OnFirewallChange calls check immediately, shortly after another program changes the nftables ruleset, and
// periodically at the interval every. It returns nil when ctx is canceled.
func OnFirewallChange(ctx context.Context, log *zap.Logger, every time.Duration, check func()) error {
	events, stop, err := firewallEvents()
	if err != nil {
		// Continue without events, because periodic polling still works.
		log.Warn("cannot watch the firewall for changes", zap.Error(err))
	} else {
		defer stop()
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		// The first check covers changes that happened before the subscription.
		start, used := time.Now(), cpuTime()
		check()
		// Count only CPU time, not time spent waiting. A container engine that is starting responds late and
		// then rewrites its rules, so the next check must not be delayed.
		if !notify.Sleep(ctx, minPauseFactor*min(time.Since(start), cpuTime()-used)) {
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

// cpuTime returns the CPU time that this process and its exited child processes have used.
func cpuTime() (total time.Duration) {
	for _, who := range []int{unix.RUSAGE_SELF, unix.RUSAGE_CHILDREN} {
		var usage unix.Rusage
		_ = unix.Getrusage(who, &usage) // Getrusage fails only for invalid arguments.
		total += time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	return total
}

func drain(c <-chan struct{}) {
	select {
	case <-c:
	default:
	}
}

// firewallEvents returns a channel that signals nftables changes made by other programs, and a function that
// stops watching. Several changes may produce only one signal.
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
			// A buffer overflow means that messages were lost. Any other error means that the socket was closed.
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

// onlyGenerations installs a BPF filter that drops all netlink messages except the one that ends a ruleset
// change. Without the filter, loading a large table would send this process a copy of every element.
func onlyGenerations(conn *netlink.Conn) error {
	// BPF loads values in network byte order, but the message type is in native byte order.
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

// foreign reports whether any of the nftables changes was made by a program whose name differs from own. The
// kernel also reports a thread ID, but that ID is meaningless inside a PID namespace.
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
