package netkit

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/florianl/go-nfqueue/v2"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

const (
	// queueNumber is the netfilter queue for IPv4 packets. No other program uses this number by default,
	// because their numbers start at 0. IPv6 packets use the next queue, because each queue has only one
	// reader.
	queueNumber = 23770
	// maxQueued is the maximum number of packets that the kernel holds in the queue. When the queue is full,
	// the kernel drops new packets, and their senders retransmit them.
	maxQueued = 1 << 14
	// headers is the number of bytes of a queued packet that are needed to read its addresses and ports: the
	// longest IPv4 header plus the ports. For IPv6, this leaves room for short extension headers.
	headers = 60 + 4
)

// queue returns the netfilter queue number for this IP version.
func (f Family) queue() uint16 {
	if f == IPv4 {
		return queueNumber
	}
	return queueNumber + 1
}

// Hold returns the nftables expressions that make a rule queue packets until a PacketQueue accepts or drops
// them. If no PacketQueue is open, the packets are dropped.
type Hold func(Family) []expr.Any

// HoldRule returns a Hold that this kernel supports, or an error if the kernel cannot queue packets. Some
// kernels have the nftables queue expression, and others have only the iptables NFQUEUE target.
func HoldRule() (Hold, error) {
	var errs []error
	for _, hold := range []Hold{
		func(f Family) []expr.Any { return []expr.Any{&expr.Queue{Num: f.queue()}} },
		func(f Family) []expr.Any {
			info := xt.Unknown(binary.NativeEndian.AppendUint16(nil, f.queue()))
			return []expr.Any{&expr.Target{Name: "NFQUEUE", Info: &info}}
		},
	} {
		err := InNewNetNS(tryRule(raw, hold(IPv4)))
		if err == nil {
			return hold, nil
		}
		errs = append(errs, err)
	}
	return nil, fmt.Errorf("the kernel cannot queue packets (nft_queue or xt_NFQUEUE is required): %w", errors.Join(errs...))
}

// Packet is a queued packet that is waiting to be accepted or dropped.
type Packet struct {
	ID       uint32
	Proto    byte
	From, To netip.Addr
	Port     uint16 // the destination port
}

// PacketQueue accepts or drops the packets that the kernel holds in a netfilter queue.
type PacketQueue struct {
	q   *nfqueue.Nfqueue
	end context.CancelFunc
}

// OpenPacketQueue starts to pass the queued packets of one IP version to handle, one at a time. handle must
// not block. Packets that cannot be parsed are accepted.
func OpenPacketQueue(f Family, handle func(Packet)) (*PacketQueue, error) {
	q, err := nfqueue.Open(&nfqueue.Config{
		NfQueue: f.queue(), MaxPacketLen: headers, MaxQueueLen: maxQueued, Copymode: nfqueue.NfQnlCopyPacket, AfFamily: uint8(f),
	})
	if err != nil {
		return nil, fmt.Errorf("open the queue for held packets: %w", err)
	}
	ctx, end := context.WithCancel(context.Background())
	p := &PacketQueue{q, end}
	if err := q.SetOption(netlink.NoENOBUFS, true); err != nil {
		return nil, errors.Join(fmt.Errorf("open the queue for held packets: %w", err), p.Close())
	}
	err = q.RegisterWithErrorFunc(ctx, func(a nfqueue.Attribute) int {
		if a.PacketID == nil {
			return 0
		}
		if a.Payload != nil {
			if packet, ok := decodePacket(*a.PacketID, *a.Payload); ok {
				handle(packet)
				return 0
			}
		}
		p.Accept(*a.PacketID)
		return 0
	}, func(error) int {
		if ctx.Err() != nil {
			return 1
		}
		return 0 // Some packets were lost. Keep reading, because their senders retransmit them.
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("read the queue for held packets: %w", err), p.Close())
	}
	return p, nil
}

// Accept lets a queued packet continue through the network stack.
func (p *PacketQueue) Accept(id uint32) { p.decide(id, nfqueue.NfAccept) }

// Drop discards a packet.
func (p *PacketQueue) Drop(id uint32) { p.decide(id, nfqueue.NfDrop) }

// decide sends the verdict for a queued packet. It ignores errors: the packet is then lost, which can happen
// to any packet.
func (p *PacketQueue) decide(id uint32, verdict int) { _ = p.q.SetVerdict(id, verdict) }

// Close closes the queue and drops all packets that are still in it.
func (p *PacketQueue) Close() error {
	p.end()
	return p.q.Close()
}

// decodePacket reads the headers of a packet.
func decodePacket(id uint32, b []byte) (p Packet, ok bool) {
	const minimum = 20 // length of the shortest IP header
	if len(b) < minimum {
		return p, false
	}
	p.ID = id
	f, ports := IPv4, int(b[0]&0xf)*4
	if b[0]>>4 == 4 {
		p.Proto = b[9]
	} else if f = IPv6; len(b) >= ipv6Header {
		p.Proto, ports = skipExtensions(b)
	}
	if len(b) < ports+4 || ports < minimum {
		return p, false
	}
	h := f.header()
	p.From, _ = netip.AddrFromSlice(b[h.source : h.source+h.length])
	p.To, _ = netip.AddrFromSlice(b[h.dest : h.dest+h.length])
	p.Port = binary.BigEndian.Uint16(b[ports+2:])
	return p, true
}

const ipv6Header = 40

// skipExtensions skips the extension headers of an IPv6 packet, and returns the transport protocol and the
// offset of the transport header.
func skipExtensions(b []byte) (proto byte, offset int) {
	proto, offset = b[6], ipv6Header
	for len(b) >= offset+2 {
		switch proto {
		case unix.IPPROTO_HOPOPTS, unix.IPPROTO_ROUTING, unix.IPPROTO_DSTOPTS:
			proto, offset = b[offset], offset+8*(int(b[offset+1])+1)
		default:
			return proto, offset
		}
	}
	return proto, offset
}
