package netkit

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"

	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

// A probe is a UDP packet that tests whether a port on another host is reachable. The port can belong to the
// daemon or to a kernel tunnel. The other host receives the probe on a raw socket, which gets a copy of the
// packets that its firewall accepted. The real owner of the port ignores the probe: VXLAN drops packets
// without flags, and gossip drops packets that it cannot decrypt.
//
// A probe consists of zeros in place of the VXLAN header, a magic word, the probe ID, and one byte that
// identifies the port. A large probe is padded with zeros.
const (
	probeHeader = 8
	probeSize   = probeHeader + 4 + probeID + 1
	probeID     = 16
	udpHeader   = 8
)

// DoctorIface is the host side of the interface that "shoal doctor" uses to send packets as a task would. The
// name cannot collide with a container's interface, because those names have only hexadecimal digits after
// the prefix.
const DoctorIface = IfacePrefix + "doctor0"

var probeMagic = [4]byte{'s', 'h', 'l', '?'}

// ProbeID identifies the probe packets of one connectivity test.
type ProbeID [probeID]byte

// NewProbeID returns a random ID that cannot be guessed.
func NewProbeID() (id ProbeID) {
	_, _ = rand.Read(id[:]) // rand.Read never fails.
	return id
}

// Probes sends and receives the UDP probe packets that test connectivity between nodes.
type Probes struct {
	in        []*net.IPConn // one raw socket for each IP version that the kernel supports
	out       *net.UDPConn
	listening sync.WaitGroup

	mu    sync.Mutex
	heard map[probe]int // the largest UDP payload size that was received for each probe
}

type probe struct {
	id  ProbeID
	way byte
}

// OpenProbes starts to receive probes. It needs CAP_NET_RAW.
func OpenProbes(ctx context.Context) (*Probes, error) {
	out, err := new(net.ListenConfig).ListenPacket(ctx, "udp", ":0")
	if err != nil {
		return nil, fmt.Errorf("open a socket for probes: %w", err)
	}
	p := &Probes{out: out.(*net.UDPConn), heard: map[probe]int{}}
	err = allowFragments(p.out)
	if err == nil {
		err = p.open(ctx, IPv4)
	}
	if err == nil && HasIPv6() {
		err = p.open(ctx, IPv6)
	}
	if err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// allowFragments lets routers fragment a socket's IPv4 packets, as they are allowed to do with the overlay
// tunnel's packets.
func allowFragments(conn *net.UDPConn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var optionErr error
	err = raw.Control(func(fd uintptr) {
		optionErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_DONT)
	})
	return errors.Join(err, optionErr)
}

// open opens a raw socket that receives the probes of one IP version. A BPF filter makes the kernel drop all
// other UDP packets on this socket.
func (p *Probes) open(ctx context.Context, f Family) error {
	network, header := "ip4:udp", bpf.Instruction(bpf.LoadMemShift{Off: 0}) // Load the length of the IPv4 header.
	if f == IPv6 {
		network, header = "ip6:udp", bpf.LoadConstant{Dst: bpf.RegX} // Raw IPv6 sockets receive packets without the IP header.
	}
	conn, err := new(net.ListenConfig).ListenPacket(ctx, network, "")
	if err != nil {
		return fmt.Errorf("listen for probes: %w", err)
	}
	in := conn.(*net.IPConn)
	p.in = append(p.in, in)
	program, err := bpf.Assemble([]bpf.Instruction{
		header,
		bpf.LoadIndirect{Off: udpHeader + probeHeader, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(probeMagic[:]), SkipFalse: 1},
		bpf.RetConstant{Val: 1 << 16},
		bpf.RetConstant{Val: 0},
	})
	if err == nil {
		err = ipv4.NewPacketConn(in).SetBPF(program) // The BPF socket option works on all sockets, including IPv6 sockets.
	}
	if err != nil {
		return fmt.Errorf("filter probes: %w", err)
	}
	p.listening.Go(func() { p.listen(in) })
	return nil
}

func (p *Probes) listen(in *net.IPConn) {
	buf := make([]byte, 1<<16)
	for {
		n, _, err := in.ReadFrom(buf)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil || n < udpHeader+probeSize {
			continue
		}
		b := buf[udpHeader+probeHeader+len(probeMagic) : n]
		p.mu.Lock()
		if len(p.heard) < maxReceivedProbes {
			key := probe{ProbeID(b), b[probeID]}
			p.heard[key] = max(p.heard[key], n-udpHeader)
		}
		p.mu.Unlock()
	}
}

// maxReceivedProbes is the maximum number of received probes that are recorded. It limits the memory that forged
// probes can consume.
const maxReceivedProbes = 4096

// Send sends one probe. way is a byte that identifies the port being tested.
func (p *Probes) Send(to netip.AddrPort, id ProbeID, way byte) { p.SendPadded(to, id, way, probeSize) }

// SendPadded sends one probe whose UDP payload is padded to size bytes.
func (p *Probes) SendPadded(to netip.AddrPort, id ProbeID, way byte, size int) {
	b := make([]byte, max(size, probeSize))
	copy(b[probeHeader:], probeMagic[:])
	copy(b[probeHeader+len(probeMagic):], id[:])
	b[probeSize-1] = way
	_, _ = p.out.WriteToUDPAddrPort(b, to) // Ignore errors: a probe may be lost like any other packet.
}

// Heard reports whether a probe was received.
func (p *Probes) Heard(id ProbeID, way byte) bool { return p.Largest(id, way) > 0 }

// Largest returns the largest UDP payload size among the received probes with this ID and port byte, or 0 if
// no such probe was received.
func (p *Probes) Largest(id ProbeID, way byte) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.heard[probe{id, way}]
}

// Close stops receiving probes and closes the sockets.
func (p *Probes) Close() {
	for _, in := range p.in {
		_ = in.Close()
	}
	_ = p.out.Close()
	p.listening.Wait()
}
