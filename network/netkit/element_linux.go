package netkit

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// getElement reads one element of an nftables set. The nftables library can only read whole sets, which would
// make a small change as expensive as reading a large table.
func getElement(conn *netlink.Conn, table *nftables.Table, set string, e Element) (Element, error) {
	ae := netlink.NewAttributeEncoder()
	ae.ByteOrder = binary.BigEndian
	ae.String(unix.NFTA_SET_ELEM_LIST_TABLE, table.Name)
	ae.String(unix.NFTA_SET_ELEM_LIST_SET, set)
	ae.Nested(unix.NFTA_SET_ELEM_LIST_ELEMENTS, func(list *netlink.AttributeEncoder) error {
		list.Nested(unix.NFTA_LIST_ELEM, func(elem *netlink.AttributeEncoder) error {
			elem.ByteOrder = binary.BigEndian
			if e.End {
				elem.Uint32(unix.NFTA_SET_ELEM_FLAGS, unix.NFT_SET_ELEM_INTERVAL_END)
			}
			elem.Nested(unix.NFTA_SET_ELEM_KEY, value(e.Key))
			return nil
		})
		return nil
	})
	attrs, err := ae.Encode()
	if err != nil {
		return Element{}, err
	}
	got, err := askElements(conn, table, 0, attrs)
	if err != nil {
		return Element{}, err
	}
	for _, el := range got {
		return el, nil
	}
	return Element{}, errors.New("the kernel's reply contains no nftables set element")
}

// dumpElements reads all elements of an nftables set. The nftables library is not used because it cannot
// decode the elements of verdict maps.
func dumpElements(conn *netlink.Conn, table *nftables.Table, set string) (Elements, error) {
	return askElements(conn, table, netlink.Dump, setName(table.Name, set))
}

// setName returns the netlink attributes that select all elements of an nftables set.
func setName(table, set string) []byte {
	b, err := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: unix.NFTA_SET_ELEM_LIST_TABLE, Data: append([]byte(table), 0)},
		{Type: unix.NFTA_SET_ELEM_LIST_SET, Data: append([]byte(set), 0)},
	})
	if err != nil {
		panic(err) // Marshaling fails only for attributes larger than 64 KiB.
	}
	return b
}

func askElements(conn *netlink.Conn, table *nftables.Table, flags netlink.HeaderFlags, attrs []byte) (Elements, error) {
	reply, err := requestElements(conn, table, flags, attrs)
	if err != nil {
		return nil, err
	}
	out := Elements{}
	err = eachElement(reply, func(ad *netlink.AttributeDecoder) error {
		var el Element
		err := el.decode(ad)
		out.Add(el)
		return err
	})
	return out, err
}

func requestElements(conn *netlink.Conn, table *nftables.Table, flags netlink.HeaderFlags, attrs []byte) ([]netlink.Message, error) {
	return conn.Execute(netlink.Message{
		Header: netlink.Header{
			Type:  netlink.HeaderType(unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETSETELEM),
			Flags: netlink.Request | flags,
		},
		Data: append([]byte{byte(table.Family), unix.NFNETLINK_V0, 0, 0}, attrs...),
	})
}

func value(b string) func(*netlink.AttributeEncoder) error {
	return func(ae *netlink.AttributeEncoder) error {
		ae.Bytes(unix.NFTA_DATA_VALUE, []byte(b))
		return nil
	}
}

// eachElement calls decode with the attributes of each set element in a netlink reply from the kernel.
func eachElement(reply []netlink.Message, decode func(*netlink.AttributeDecoder) error) error {
	for _, m := range reply {
		if len(m.Data) < 4 {
			return errors.New("the kernel's netlink reply is too short")
		}
		ad, err := netlink.NewAttributeDecoder(m.Data[4:])
		if err != nil {
			return err
		}
		for ad.Next() {
			if ad.Type() != unix.NFTA_SET_ELEM_LIST_ELEMENTS {
				continue
			}
			ad.Nested(func(list *netlink.AttributeDecoder) error {
				for list.Next() {
					list.Nested(decode)
				}
				return nil
			})
		}
		if err := ad.Err(); err != nil {
			return err
		}
	}
	return nil
}

func (e *Element) decode(ad *netlink.AttributeDecoder) error {
	ad.ByteOrder = binary.BigEndian
	for ad.Next() {
		switch ad.Type() {
		case unix.NFTA_SET_ELEM_FLAGS:
			e.End = ad.Uint32()&unix.NFT_SET_ELEM_INTERVAL_END != 0
		case unix.NFTA_SET_ELEM_KEY:
			ad.Nested(decodeValue(&e.Key, nil))
		case unix.NFTA_SET_ELEM_DATA:
			ad.Nested(decodeValue(&e.Data, &e.Goto))
		}
	}
	return nil
}

// decodeValue decodes the netlink wrapper around a set element's key or value, which contains either plain
// bytes or a verdict with its target chain.
func decodeValue(bytes, chain *string) func(*netlink.AttributeDecoder) error {
	return func(ad *netlink.AttributeDecoder) error {
		for ad.Next() {
			switch {
			case ad.Type() == unix.NFTA_DATA_VALUE:
				*bytes = string(ad.Bytes())
			case ad.Type() == unix.NFTA_DATA_VERDICT && chain != nil:
				ad.Nested(func(verdict *netlink.AttributeDecoder) error {
					for verdict.Next() {
						if verdict.Type() == unix.NFTA_VERDICT_CHAIN {
							*chain = strings.TrimRight(string(verdict.Bytes()), "\x00")
						}
					}
					return nil
				})
			}
		}
		return nil
	}
}

// Generation returns the nftables generation ID, which changes whenever any program modifies the ruleset.
func Generation() (uint32, error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return 0, fmt.Errorf("open netlink: %w", err)
	}
	defer func() { _ = conn.Close() }()
	return generation(conn)
}

func generation(conn *netlink.Conn) (uint32, error) {
	reply, err := conn.Execute(netlink.Message{
		Header: netlink.Header{
			Type:  netlink.HeaderType(unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETGEN),
			Flags: netlink.Request,
		},
		Data: []byte{unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, 0},
	})
	if err != nil {
		return 0, fmt.Errorf("read nftables generation: %w", err)
	}
	for _, m := range reply {
		ad, err := netlink.NewAttributeDecoder(m.Data[min(4, len(m.Data)):])
		if err != nil {
			return 0, err
		}
		ad.ByteOrder = binary.BigEndian
		for ad.Next() {
			if ad.Type() == unix.NFTA_GEN_ID {
				return ad.Uint32(), nil
			}
		}
	}
	return 0, errors.New("read nftables generation: the kernel's reply contains no generation ID")
}
