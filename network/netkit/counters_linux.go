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

// Count is what the counter of a set's element has counted.
type Count struct{ Packets, Bytes uint64 }

// Counts returns the counters of the elements of some sets, by set and key; a set that does
// not exist has none. Changes do not wait for it: it has a connection of its own, and takes
// no lock. If the ruleset changes faster than it can be read, elements that just came or
// went may be missing.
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

// readCounts repeats a dump during which the ruleset changed, as it may lack elements, and
// keeps what each attempt has found.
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

// countAttempts is how often a set is read while the ruleset changes.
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

// decode reads a counter expression.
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

// CanCount returns an error if the elements of a set cannot count, which needs Linux 5.7.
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

// Redirected matches connections whose destination was rewritten.
func Redirected() []expr.Any { return ctBits(expr.CtKeySTATUS, dnatBit, expr.CmpOpNeq) }

// OriginalDestIn matches the address that the client sent to against a set, which does not
// have the address usual: comparing that first saves most connections the lookup.
func (f Family) OriginalDestIn(set string, usual netip.Addr) []expr.Any {
	exprs := []expr.Any{f.originalDest()}
	if usual.IsValid() {
		exprs = append(exprs, &expr.Cmp{Op: expr.CmpOpNeq, Register: Reg0, Data: usual.AsSlice()})
	}
	return append(exprs, in(set, false))
}

// OriginalDestWithin matches that address against a prefix.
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

// OriginalPort loads the port that the client sent to. As a field of a longer key, it would
// make "nft list" of 1.0.6 crash.
func OriginalPort(reg uint32) expr.Any { return &expr.Ct{Key: expr.CtKeyPROTODST, Register: reg} }
