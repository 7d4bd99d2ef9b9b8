package netkit

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Count holds the packet and byte counters of an nftables set element.
type Count struct{ Packets, Bytes uint64 }

// Counts returns the counters of the elements in the given nftables sets, by set name and element key. A set
// that does not exist has no counters. Counts does not block changes to the table, because it uses its own
// netlink connection and takes no lock. If the ruleset changes faster than it can be read, elements that were
// just added or removed may be missing.
func (t *Table) Counts(sets ...string) (map[string]map[string]Count, error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, fmt.Errorf("open netlink: %w", err)
	}
	defer conn.Close()
	out := make(map[string]map[string]Count, len(sets))
	for _, set := range sets {
		if out[set], err = readCounts(conn, t.kernel(), set); err != nil {
			return nil, fmt.Errorf("read the counters of nftables table %s: %w", t.name, err)
		}
	}
	return out, nil
}

// readCounts reads the element counters of one set. If the ruleset changes during the dump, the dump may be
// incomplete, so readCounts retries and merges the results of all attempts.
func readCounts(conn *netlink.Conn, table *nftables.Table, set string) (map[string]Count, error) {
	out := map[string]Count{}
	for range countAttempts {
		before, err := generation(conn)
		if err != nil {
			return nil, err
		}
		found, err := dumpCounts(conn, table, set)
		if errors.Is(err, os.ErrNotExist) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		after, err := generation(conn)
		if err != nil {
			return nil, err
		}
		if before == after {
			return found, nil
		}
		maps.Copy(out, found)
	}
	return out, nil
}

// countAttempts is the maximum number of attempts to read a set's counters while the ruleset keeps changing.
const countAttempts = 3

func dumpCounts(conn *netlink.Conn, table *nftables.Table, set string) (map[string]Count, error) {
	reply, err := requestElements(conn, table, netlink.Dump, setName(table.Name, set))
	if err != nil {
		return nil, err
	}
	out := map[string]Count{}
	err = eachElement(reply, func(ad *netlink.AttributeDecoder) error {
		var (
			key string
			c   Count
		)
		ad.ByteOrder = binary.BigEndian
		for ad.Next() {
			switch ad.Type() {
			case unix.NFTA_SET_ELEM_KEY:
				ad.Nested(decodeValue(&key, nil))
			case unix.NFTA_SET_ELEM_EXPR:
				ad.Nested(c.decode)
			}
		}
		out[key] = c
		return nil
	})
	return out, err
}

// decode parses an nftables counter expression.
func (c *Count) decode(ad *netlink.AttributeDecoder) error {
	for ad.Next() {
		if ad.Type() != unix.NFTA_EXPR_DATA {
			continue
		}
		ad.Nested(func(ad *netlink.AttributeDecoder) error {
			ad.ByteOrder = binary.BigEndian
			for ad.Next() {
				switch ad.Type() {
				case unix.NFTA_COUNTER_BYTES:
					c.Bytes = ad.Uint64()
				case unix.NFTA_COUNTER_PACKETS:
					c.Packets = ad.Uint64()
				}
			}
			return nil
		})
	}
	return nil
}

// CanCount returns an error if the kernel does not support counters on nftables set elements, which requires
// Linux 5.7.
func CanCount() error {
	return InNewNetNS(func() error {
		c, err := nftables.New()
		if err != nil {
			return err
		}
		s := &nftables.Set{
			Table: c.AddTable(IPv4.table("try")),
			Name:  "try", KeyType: nftables.TypeInetService, Counter: true,
		}
		if err := c.AddSet(s, nil); err != nil {
			return err
		}
		return c.Flush()
	})
}

// Redirected matches connections whose destination was rewritten by DNAT.
func Redirected() []expr.Any { return ctBits(expr.CtKeySTATUS, dnatBit, expr.CmpOpNeq) }

// OriginalDestIn matches a connection's original destination address, before DNAT, against an nftables set.
// The parameter "usual" is the most common destination address, and must not be in the set. Comparing with
// that address first saves the set lookup for most connections.
func (f Family) OriginalDestIn(set string, usual netip.Addr) []expr.Any {
	exprs := []expr.Any{f.originalDest()}
	if usual.IsValid() {
		exprs = append(exprs, &expr.Cmp{Op: expr.CmpOpNeq, Register: Reg0, Data: usual.AsSlice()})
	}
	return append(exprs, in(set, false))
}

// OriginalDestWithin matches a connection's original destination address, before DNAT, against a prefix.
func OriginalDestWithin(p netip.Prefix) []expr.Any {
	return masked(FamilyOf(p.Addr()).originalDest(), mask(p), p.Masked().Addr().AsSlice())
}

func (f Family) originalDest() expr.Any {
	key := expr.CtKey(unix.NFT_CT_DST_IP)
	if f == IPv6 {
		key = unix.NFT_CT_DST_IP6
	}
	return &expr.Ct{Key: key, Register: Reg0}
}

// OriginalPort loads a connection's original destination port, before DNAT, into a register. Using it as a
// field of a concatenated key would crash "nft list" in nftables 1.0.6.
func OriginalPort(reg uint32) expr.Any { return &expr.Ct{Key: expr.CtKeyPROTODST, Register: reg} }
