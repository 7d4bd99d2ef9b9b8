package netkit

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// ctOriginal encodes an nftables ct expression for a field of a connection's original direction. The
// expression loads the field into a register (NFTA_CT_DREG) or sets the field from a register (NFTA_CT_SREG).
func ctOriginal(key uint32, use uint16, reg uint32) []byte {
	const original = 0 // IP_CT_DIR_ORIGINAL
	ae := netlink.NewAttributeEncoder()
	ae.ByteOrder = binary.BigEndian
	ae.String(unix.NFTA_EXPR_NAME, "ct")
	ae.Nested(unix.NFTA_EXPR_DATA, func(ae *netlink.AttributeEncoder) error {
		ae.Uint32(unix.NFTA_CT_KEY, key)
		ae.Uint32(use, reg)
		ae.Uint8(unix.NFTA_CT_DIRECTION, original)
		return nil
	})
	b, err := ae.Encode()
	if err != nil {
		panic(err) // Encoding fails only for attributes larger than 64 KiB.
	}
	return b
}

// directed reports whether an expression loads a conntrack field that exists once per direction. The nftables
// library encodes the direction in four bytes instead of one, and the kernel logs a warning for each such
// expression.
func directed(e expr.Any) bool {
	ct, ok := e.(*expr.Ct)
	return ok && (ct.Key == unix.NFT_CT_DST_IP || ct.Key == unix.NFT_CT_DST_IP6 || ct.Key == expr.CtKeyPROTODST)
}

// raw reports whether a chain has rules that the nftables library cannot encode.
func (c Chain) raw() bool {
	return slices.ContainsFunc(c.Rules, func(r Rule) bool { return r.Raw != nil || slices.ContainsFunc(r.Exprs, directed) })
}

// encode encodes the expressions of a rule.
func (r Rule) encode(ae *netlink.AttributeEncoder, f Family) error {
	for _, e := range r.Exprs {
		if directed(e) {
			ct := e.(*expr.Ct)
			ae.Bytes(unix.NLA_F_NESTED|unix.NFTA_LIST_ELEM, ctOriginal(uint32(ct.Key), unix.NFTA_CT_DREG, ct.Register))
			continue
		}
		b, err := expr.Marshal(byte(f), e)
		if err != nil {
			return err
		}
		ae.Bytes(unix.NLA_F_NESTED|unix.NFTA_LIST_ELEM, b)
	}
	if r.Raw != nil {
		ae.Bytes(unix.NLA_F_NESTED|unix.NFTA_LIST_ELEM, r.Raw)
	}
	return nil
}

// addRaw adds a rule that the nftables library cannot encode. It uses a separate transaction.
func addRaw(conn *netlink.Conn, table *nftables.Table, chain string, r Rule) error {
	f := Family(table.Family)
	text, err := r.comment(f)
	if err != nil {
		return err
	}
	ae := netlink.NewAttributeEncoder()
	ae.String(unix.NFTA_RULE_TABLE, table.Name)
	ae.String(unix.NFTA_RULE_CHAIN, chain)
	ae.Nested(unix.NFTA_RULE_EXPRESSIONS, func(ae *netlink.AttributeEncoder) error { return r.encode(ae, f) })
	ae.Bytes(unix.NFTA_RULE_USERDATA, userdata.AppendString(nil, userdata.TypeComment, text))
	attrs, err := ae.Encode()
	if err != nil {
		return fmt.Errorf("encode rule %q: %w", r.Why, err)
	}
	batch := func(typ int) netlink.Message {
		return netlink.Message{
			Header: netlink.Header{Type: netlink.HeaderType(typ), Flags: netlink.Request},
			Data:   []byte{unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, unix.NFNL_SUBSYS_NFTABLES},
		}
	}
	if _, err := conn.SendMessages([]netlink.Message{
		batch(unix.NFNL_MSG_BATCH_BEGIN),
		{
			Header: netlink.Header{
				Type:  netlink.HeaderType(unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWRULE),
				Flags: netlink.Request | netlink.Acknowledge | netlink.Create | netlink.Append,
			},
			Data: append([]byte{byte(table.Family), unix.NFNETLINK_V0, 0, 0}, attrs...),
		},
		batch(unix.NFNL_MSG_BATCH_END),
	}); err != nil {
		return err
	}
	if _, err := conn.Receive(); err != nil {
		return fmt.Errorf("add rule %q: %w", r.Why, err)
	}
	return nil
}

// OriginalZone returns an expression that assigns a connection to the conntrack zone whose number is in Reg0.
// The zone applies only to the original direction, so replies have no zone. The expression must be last in
// its rule. It is encoded by hand because the nftables library cannot encode the direction.
func OriginalZone() []byte { return ctOriginal(unix.NFT_CT_ZONE, unix.NFTA_CT_SREG, Reg0) }

// ZoneData encodes a conntrack zone as a value in an nftables map of marks. The kernel reads the first two
// bytes, in native byte order.
func ZoneData(zone uint16) string {
	return string(binaryutil.NativeEndian.PutUint16(zone)) + "\x00\x00"
}
