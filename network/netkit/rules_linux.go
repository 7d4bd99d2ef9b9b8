package netkit

import (
	"errors"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/userdata"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// dumpRules reads the comments of a table's nftables rules and returns them by chain, one comment per line.
// The comments fully identify shoal's rules. The nftables library is not used because it fails on rules that
// it cannot decode.
func dumpRules(conn *netlink.Conn, table *nftables.Table) (map[string]string, error) {
	ae := netlink.NewAttributeEncoder()
	ae.String(unix.NFTA_RULE_TABLE, table.Name)
	attrs, err := ae.Encode()
	if err != nil {
		return nil, err
	}
	reply, err := conn.Execute(netlink.Message{
		Header: netlink.Header{
			Type:  netlink.HeaderType(unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETRULE),
			Flags: netlink.Request | netlink.Dump,
		},
		Data: append([]byte{byte(table.Family), unix.NFNETLINK_V0, 0, 0}, attrs...),
	})
	if err != nil {
		return nil, err
	}
	out := map[string]string{}
	for _, m := range reply {
		if len(m.Data) < 4 {
			return nil, errors.New("the kernel's netlink reply is too short")
		}
		ad, err := netlink.NewAttributeDecoder(m.Data[4:])
		if err != nil {
			return nil, err
		}
		var of, chain, text string
		for ad.Next() {
			switch ad.Type() {
			case unix.NFTA_RULE_TABLE:
				of = ad.String()
			case unix.NFTA_RULE_CHAIN:
				chain = ad.String()
			case unix.NFTA_RULE_USERDATA:
				text, _ = userdata.GetString(ad.Bytes(), userdata.TypeComment)
			}
		}
		if err := ad.Err(); err != nil {
			return nil, err
		}
		if of == table.Name { // Some kernels ignore the table filter in the request.
			out[chain] += strings.TrimRight(text, "\x00") + "\n"
		}
	}
	return out, nil
}
