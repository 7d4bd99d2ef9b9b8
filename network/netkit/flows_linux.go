package netkit

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Flows calls the given callback for each entry in the kernel's connection tracking table. It streams the
// kernel's reply, because a busy host has hundreds of thousands of entries.
func (f Family) Flows(do func(Flow)) error { return dumpFlows(uint8(f), do) }

// AllFlows is like Flows for both IP versions. The kernel walks its whole hash table for each listing, so one listing
// costs half as much as two.
func AllFlows(do func(Flow)) error { return dumpFlows(unix.NFPROTO_UNSPEC, do) }

func dumpFlows(family uint8, do func(Flow)) error {
	req := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|ctMsgGet, unix.NLM_F_DUMP)
	req.AddData(&nl.Nfgenmsg{NfgenFamily: family, Version: unix.NFNETLINK_V0})
	var unreadable error
	err := req.ExecuteIter(unix.NETLINK_NETFILTER, 0, func(message []byte) bool {
		flow, err := decodeFlow(message)
		if err != nil {
			unreadable = err
			return false
		}
		do(flow)
		return true
	})
	if errors.Is(err, nl.ErrDumpInterrupted) {
		err = nil // The conntrack table changed during the dump, which is normal.
	}
	if err := errors.Join(err, unreadable); err != nil {
		return fmt.Errorf("list conntrack entries: %w", err)
	}
	return nil
}
