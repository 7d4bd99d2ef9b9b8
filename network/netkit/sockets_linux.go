package netkit

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// socket is a listening socket: a TCP listener or an unconnected UDP socket.
type socket struct {
	addr  netip.AddrPort
	inode uint32
}

// socketKind holds the kernel's protocol number and socket state that identify the listening sockets of a protocol.
type socketKind struct {
	protocol uint8
	state    uint8
}

// State 10 is TCP's LISTEN, and state 7 is the state of an unconnected UDP socket.
var socketKinds = map[string]socketKind{"tcp": {unix.IPPROTO_TCP, 10}, "udp": {unix.IPPROTO_UDP, 7}}

// listeningSockets returns this host's listening sockets for a protocol. It returns nothing for SCTP, because
// listing SCTP endpoints depends on a kernel module.
func listeningSockets(protocol string) ([]socket, error) {
	kind, ok := socketKinds[protocol]
	if !ok {
		return nil, nil
	}
	all, err := dumpSockets(kind)
	if err != nil { // Some kernels are built without sock_diag, so fall back to /proc.
		return readSockets(protocol, kind)
	}
	return all, nil
}

// These constants describe the layout of the sock_diag messages, struct inet_diag_req_v2 and struct inet_diag_msg.
const (
	sockDiagByFamily = 20
	diagRequestSize  = 56
	diagPort         = 4
	diagAddr         = 8
	diagInode        = 68
	diagAnswerSize   = 72
)

// dumpSockets uses sock_diag to list only the sockets in one state. The filter matters because a host may
// have a hundred thousand connections and only a few listeners.
func dumpSockets(kind socketKind) ([]socket, error) {
	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	var out []socket
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		request := make([]byte, diagRequestSize)
		request[0], request[1] = family, kind.protocol
		binary.NativeEndian.PutUint32(request[4:], 1<<kind.state)
		answers, err := conn.Execute(netlink.Message{Header: netlink.Header{Type: sockDiagByFamily, Flags: netlink.Request | netlink.Dump}, Data: request})
		if err != nil {
			return nil, fmt.Errorf("list sockets: %w", err)
		}
		size := map[uint8]int{unix.AF_INET: 4, unix.AF_INET6: 16}[family]
		for _, a := range answers {
			if len(a.Data) < diagAnswerSize {
				return nil, errors.New("list sockets: the kernel's reply is too short")
			}
			addr, _ := netip.AddrFromSlice(a.Data[diagAddr : diagAddr+size])
			port := binary.BigEndian.Uint16(a.Data[diagPort:])
			out = append(out, socket{netip.AddrPortFrom(addr, port), binary.NativeEndian.Uint32(a.Data[diagInode:])})
		}
	}
	return out, nil
}

// readSockets returns the same sockets as dumpSockets, but reads them from the full socket lists in /proc.
func readSockets(protocol string, kind socketKind) (out []socket, err error) {
	state := fmt.Sprintf("%02X", kind.state)
	for _, file := range []string{protocol, protocol + "6"} {
		// Use thread-self, because this thread may be in a different network namespace than the process.
		b, err := os.ReadFile("/proc/thread-self/net/" + file)
		if errors.Is(err, os.ErrNotExist) {
			continue // The kernel has no IPv6 support.
		}
		if err != nil {
			return nil, fmt.Errorf("list sockets: %w", err)
		}
		for line := range strings.Lines(string(b)) {
			f := strings.Fields(line)
			if len(f) < 10 || f[3] != state {
				continue
			}
			addr, ok := socketAddr(f[1])
			inode, err := strconv.ParseUint(f[9], 10, 32)
			if ok && err == nil {
				out = append(out, socket{addr, uint32(inode)})
			}
		}
	}
	return out, nil
}

// socketAddr parses a socket address from /proc/net, which consists of hexadecimal 32-bit words in native byte order.
func socketAddr(s string) (netip.AddrPort, bool) {
	host, port, _ := strings.Cut(s, ":")
	b, err := hex.DecodeString(host)
	if err != nil || len(b)%4 != 0 {
		return netip.AddrPort{}, false
	}
	for i := 0; i < len(b); i += 4 {
		binary.NativeEndian.PutUint32(b[i:], binary.BigEndian.Uint32(b[i:]))
	}
	a, ok := netip.AddrFromSlice(b)
	p, err := strconv.ParseUint(port, 16, 16)
	return netip.AddrPortFrom(a, uint16(p)), ok && err == nil
}

// ListenersOf returns the addresses of the TCP listeners or unconnected UDP sockets in the network namespace
// of a process.
func ListenersOf(pid int, protocol string) (addrs []netip.AddrPort, err error) {
	namespace, err := os.Open("/proc/" + strconv.Itoa(pid) + "/ns/net")
	if err != nil {
		return nil, fmt.Errorf("open network namespace: %w", err)
	}
	defer namespace.Close()
	err = OnOwnThread(func() error {
		if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter the network namespace of process %d: %w", pid, err)
		}
		sockets, err := listeningSockets(protocol)
		for _, s := range sockets {
			addrs = append(addrs, s.addr)
		}
		return err
	})
	return addrs, err
}
