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
)

// A probe is a UDP packet that tests whether a port of another host is reachable, be it the
// daemon's or a tunnel's of the kernel. The other host receives it on a raw socket, which
// gets a copy of what its firewall accepted. The owner of the port ignores it: VXLAN drops
// packets without flags, and gossip what it cannot decrypt.
//
// It consists of zeros in the place of VXLAN's header, a magic word, the ID, and a byte for
// the port.
const (
	probeHeader = 8
	probeSize   = probeHeader + 4 + probeID + 1
	probeID     = 16
	udpHeader   = 8
)

var probeMagic = [4]byte{'s', 'h', 'l', '?'}

// ProbeID identifies the probes of one test.
type ProbeID [probeID]byte

// NewProbeID returns a random ID that cannot be guessed.
func NewProbeID() (id ProbeID) {
	_, _ = rand.Read(id[:]) // never fails
	return id
}

// Probes sends and receives probes.
type Probes struct {
	in        []*net.IPConn // for each IP version of the kernel
	out       *net.UDPConn
	listening sync.WaitGroup

	mu    sync.Mutex
	heard map[probe]bool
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
	p := &Probes{out: out.(*net.UDPConn), heard: map[probe]bool{}}
	if err = p.open(ctx, IPv4); err == nil && HasIPv6() {
		err = p.open(ctx, IPv6)
	}
	if err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// open receives the probes of one IP version. The kernel drops all other UDP packets on the raw socket.
func (p *Probes) open(ctx context.Context, f Family) error {
	network, header := "ip4:udp", bpf.Instruction(bpf.LoadMemShift{Off: 0}) // the length of the IP header
	if f == IPv6 {
		network, header = "ip6:udp", bpf.LoadConstant{Dst: bpf.RegX} // its packets come without one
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
		err = ipv4.NewPacketConn(in).SetBPF(program) // an option of all sockets
	}
	if err != nil {
		return fmt.Errorf("filter probes: %w", err)
	}
	p.listening.Go(func() { p.listen(in) })
	return nil
}

func (p *Probes) listen(in *net.IPConn) {
	buf := make([]byte, 256)
	for {
		n, _, err := in.ReadFrom(buf)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil || n != udpHeader+probeSize {
			continue
		}
		b := buf[udpHeader+probeHeader+len(probeMagic) : n]
		p.mu.Lock()
		if len(p.heard) < maxHeard {
			p.heard[probe{ProbeID(b), b[probeID]}] = true
		}
		p.mu.Unlock()
	}
}

// maxHeard bounds the memory that forged probes can use.
const maxHeard = 4096

// Send sends one probe; way identifies the port.
func (p *Probes) Send(to netip.AddrPort, id ProbeID, way byte) {
	b := make([]byte, probeHeader, probeSize)
	b = append(b, probeMagic[:]...)
	b = append(b, id[:]...)
	_, _ = p.out.WriteToUDPAddrPort(append(b, way), to) // it may be lost, like any packet
}

// Heard reports whether a probe was received.
func (p *Probes) Heard(id ProbeID, way byte) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.heard[probe{id, way}]
}

// Close stops receiving.
func (p *Probes) Close() {
	for _, in := range p.in {
		_ = in.Close()
	}
	_ = p.out.Close()
	p.listening.Wait()
}
