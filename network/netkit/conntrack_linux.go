package netkit

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// These constants from linux/netfilter/nfnetlink_conntrack.h are missing in x/sys.
const (
	ctMsgGet    = 1 // IPCTNL_MSG_CT_GET
	ctMsgDelete = 2 // IPCTNL_MSG_CT_DELETE

	ctTupleOrig  = 1
	ctTupleReply = 2
	ctProtoInfo  = 4
	ctTimeout    = 7
	ctID         = 12
	ctZone       = 18
	ctFilter     = 25

	ctTupleIP    = 1
	ctTupleProto = 2
	ctIPv4Src    = 1
	ctIPv4Dst    = 2
	ctIPv6Src    = 3
	ctIPv6Dst    = 4
	ctProtoNum   = 1
	ctProtoDst   = 3 // destination port
	ctInfoTCP    = 1
	ctTCPState   = 1

	ctFilterOrig  = 1
	ctFilterReply = 2
	ctByIPSrc     = 1 << 0
	ctByProtoNum  = 1 << 3
	ctByProtoDst  = 1 << 5
)

// Flow is an entry in the kernel's connection tracking (conntrack) table.
type Flow struct {
	Proto    byte
	From, To netip.Addr    // source and destination as the client sees them, before NAT
	Port     uint16        // destination port as the client sees it, before NAT
	Answers  netip.Addr    // source address of the reply packets
	Asker    netip.Addr    // destination address of the reply packets
	State    byte          // the TCP state, as numbered by the kernel
	Left     time.Duration // time until the conntrack entry expires

	raw []byte // the entry's netlink attributes as received from the kernel
}

// FlowFilter restricts which conntrack entries the kernel lists. An entry must match all fields that are set.
// Kernels before 5.8 ignore filters and list all entries of the address family, which Delete detects. IPv6
// addresses are not passed to the kernel, because Linux up to at least 6.18 lists the entries that differ
// instead of the entries that match.
type FlowFilter struct {
	Family  Family // zero means IPv4
	From    netip.Addr
	Answers netip.Addr
	Proto   byte
	Port    uint16 // used only if Proto is set
}

// Conntrack modifies the kernel's connection tracking table.
type Conntrack struct{ conn *netlink.Conn }

// OpenConntrack opens a netlink socket for connection tracking. Callers should keep it open, because closing
// a netfilter socket may block until the kernel has freed the objects that the last ruleset change replaced.
func OpenConntrack() (*Conntrack, error) {
	c, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, fmt.Errorf("open connection tracking: %w", err)
	}
	return &Conntrack{c}, nil
}

// Close closes the socket.
func (c *Conntrack) Close() { _ = c.conn.Close() }

// Tracked returns the number of tracked connections, or the largest int if it is unknown.
func Tracked() int {
	b, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_count")
	if err != nil {
		return math.MaxInt
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil {
		return math.MaxInt
	}
	return n
}

// Delete removes the conntrack entries that match one of the filters and that the match function accepts. An
// empty filter matches all entries of its address family. All filters must have the same address family.
func (c *Conntrack) Delete(filters []FlowFilter, match func(Flow) bool) error {
	for _, f := range filters {
		all := false
		flows, err := c.list(f)
		if err != nil {
			return fmt.Errorf("list conntrack entries: %w", err)
		}
		for _, m := range flows {
			flow, err := decodeFlow(m.Data)
			if err != nil {
				return fmt.Errorf("list conntrack entries: %w", err)
			}
			all = all || !f.lists(flow)
			if !match(flow) {
				continue
			}
			name, err := flow.name()
			if err != nil {
				return fmt.Errorf("delete a conntrack entry: %w", err)
			}
			if _, err := c.conn.Execute(ctMessage(ctMsgDelete, f.Family, netlink.Acknowledge, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
				return fmt.Errorf("delete a conntrack entry: %w", err)
			}
		}
		if all {
			return nil // This kernel ignores filters, so the remaining filters would list the same entries.
		}
	}
	return nil
}

func (c *Conntrack) list(f FlowFilter) ([]netlink.Message, error) {
	attrs, err := f.encode()
	if err != nil {
		return nil, err
	}
	return c.conn.Execute(ctMessage(ctMsgGet, f.Family, netlink.Dump, attrs))
}

func ctMessage(kind int, of Family, flags netlink.HeaderFlags, attrs []byte) netlink.Message {
	if of == 0 {
		of = IPv4
	}
	return netlink.Message{
		Header: netlink.Header{
			Type:  netlink.HeaderType(unix.NFNL_SUBSYS_CTNETLINK<<8 | kind),
			Flags: netlink.Request | flags,
		},
		Data: append([]byte{byte(of), unix.NFNETLINK_V0, 0, 0}, attrs...),
	}
}

// lists reports whether a conntrack entry matches the filter.
func (f FlowFilter) lists(e Flow) bool {
	return (!f.From.IsValid() || f.From == e.From) && (!f.Answers.IsValid() || f.Answers == e.Answers) &&
		(f.Proto == 0 || f.Proto == e.Proto && (f.Port == 0 || f.Port == e.Port))
}

func (f FlowFilter) encode() ([]byte, error) {
	if f.Family == IPv6 {
		f.From, f.Answers = netip.Addr{}, netip.Addr{}
	}
	if f == (FlowFilter{Family: f.Family}) {
		return nil, nil
	}
	ae := netlink.NewAttributeEncoder()
	ae.ByteOrder = binary.BigEndian
	var orig, reply uint32
	ip := func(a netip.Addr) func(*netlink.AttributeEncoder) error {
		return func(ae *netlink.AttributeEncoder) error {
			ae.Bytes(ctIPv4Src, a.AsSlice())
			return nil
		}
	}
	if f.From.IsValid() || f.Proto != 0 {
		ae.Nested(ctTupleOrig, func(ae *netlink.AttributeEncoder) error {
			if f.From.IsValid() {
				orig |= ctByIPSrc
				ae.Nested(ctTupleIP, ip(f.From))
			}
			if f.Proto == 0 {
				return nil
			}
			orig |= ctByProtoNum
			ae.Nested(ctTupleProto, func(ae *netlink.AttributeEncoder) error {
				ae.Uint8(ctProtoNum, f.Proto)
				if f.Port != 0 {
					orig |= ctByProtoDst
					ae.Uint16(ctProtoDst, f.Port)
				}
				return nil
			})
			return nil
		})
	}
	if f.Answers.IsValid() {
		reply |= ctByIPSrc
		ae.Nested(ctTupleReply, func(ae *netlink.AttributeEncoder) error {
			ae.Nested(ctTupleIP, ip(f.Answers))
			return nil
		})
	}
	ae.Nested(ctFilter, func(ae *netlink.AttributeEncoder) error {
		ae.ByteOrder = binary.NativeEndian
		ae.Uint32(ctFilterOrig, orig)
		ae.Uint32(ctFilterReply, reply)
		return nil
	})
	return ae.Encode()
}

// name returns the netlink attributes that identify a conntrack entry: its original tuple, its zone, and its
// ID. The ID distinguishes the entry from a later entry with the same tuple.
func (f *Flow) name() ([]byte, error) {
	ad, err := netlink.NewAttributeDecoder(f.raw)
	if err != nil {
		return nil, err
	}
	ae := netlink.NewAttributeEncoder()
	for ad.Next() {
		switch ad.Type() {
		case ctTupleOrig:
			ae.Bytes(ctTupleOrig|unix.NLA_F_NESTED, ad.Bytes())
		case ctID, ctZone:
			ae.Bytes(ad.Type(), ad.Bytes())
		}
	}
	if err := ad.Err(); err != nil {
		return nil, err
	}
	return ae.Encode()
}

func decodeFlow(b []byte) (f Flow, err error) {
	const header = 4 // size of the netfilter message header, in bytes
	if len(b) < header {
		return f, errors.New("a conntrack entry has no header")
	}
	f.raw = b[header:]
	ad, err := netlink.NewAttributeDecoder(f.raw)
	if err != nil {
		return f, err
	}
	ad.ByteOrder = binary.BigEndian
	for ad.Next() {
		switch ad.Type() {
		case ctTupleOrig:
			ad.Nested(f.orig)
		case ctTupleReply:
			ad.Nested(f.reply)
		case ctProtoInfo:
			ad.Nested(f.info)
		case ctTimeout:
			f.Left = time.Duration(ad.Uint32()) * time.Second
		}
	}
	return f, ad.Err()
}

func (f *Flow) orig(ad *netlink.AttributeDecoder) error {
	for ad.Next() {
		switch ad.Type() {
		case ctTupleIP:
			ad.Nested(addresses(&f.From, &f.To))
		case ctTupleProto:
			ad.Nested(func(ad *netlink.AttributeDecoder) error {
				for ad.Next() {
					switch ad.Type() {
					case ctProtoNum:
						f.Proto = ad.Uint8()
					case ctProtoDst:
						f.Port = ad.Uint16()
					}
				}
				return nil
			})
		}
	}
	return nil
}

func (f *Flow) reply(ad *netlink.AttributeDecoder) error {
	for ad.Next() {
		if ad.Type() == ctTupleIP {
			ad.Nested(addresses(&f.Answers, &f.Asker))
		}
	}
	return nil
}

func (f *Flow) info(ad *netlink.AttributeDecoder) error {
	for ad.Next() {
		if ad.Type() == ctInfoTCP {
			ad.Nested(func(ad *netlink.AttributeDecoder) error {
				for ad.Next() {
					if ad.Type() == ctTCPState {
						f.State = ad.Uint8()
					}
				}
				return nil
			})
		}
	}
	return nil
}

func addresses(src, dst *netip.Addr) func(*netlink.AttributeDecoder) error {
	return func(ad *netlink.AttributeDecoder) error {
		for ad.Next() {
			switch ad.Type() {
			case ctIPv4Src, ctIPv6Src:
				*src, _ = netip.AddrFromSlice(ad.Bytes())
			case ctIPv4Dst, ctIPv6Dst:
				*dst, _ = netip.AddrFromSlice(ad.Bytes())
			}
		}
		return nil
	}
}
