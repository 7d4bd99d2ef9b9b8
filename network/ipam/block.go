package ipam

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/bits"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// maxHostBits limits the bitmap of one subnet to 2 MiB. Of a larger subnet, such as an IPv6
// /64, only the first 16 million addresses are used.
const maxHostBits = 24

// block is a bitmap of the allocatable IP addresses in one subnet.
type block struct {
	subnet api.Subnet
	rng    netip.Prefix // the range that addresses are allocated from
	size   uint32       // number of addresses in rng, capped by maxHostBits
	usable int          // number of addresses in rng that are not reserved
	free   int
	used   []uint64
	// avoided is a bitmap of the addresses that are allocated only as a last resort. It is nil if there are
	// no such addresses.
	avoided []uint64
}

func newBlock(s api.Subnet) (*block, error) {
	if !s.Prefix.IsValid() {
		return nil, fmt.Errorf("subnet without an address range: %w", errdefs.ErrInvalidArgument)
	}
	s.Prefix = s.Prefix.Masked()
	rng := s.Prefix
	if s.Range.IsValid() {
		rng = s.Range.Masked()
	}
	if rng.Bits() < s.Prefix.Bits() || !s.Prefix.Contains(rng.Addr()) {
		return nil, fmt.Errorf("range %s is not a part of subnet %s: %w", rng, s.Prefix, errdefs.ErrInvalidArgument)
	}
	b := &block{subnet: s, rng: rng, size: 1 << min(maxHostBits, rng.Addr().BitLen()-rng.Bits())}
	b.used = make([]uint64, (b.size+63)/64)
	b.free = int(b.size)
	kept := slices.AppendSeq([]netip.Addr{s.Prefix.Addr(), s.Gateway, last(s.Prefix)}, maps.Values(s.Aux))
	slices.SortFunc(kept, netip.Addr.Compare)
	for _, a := range slices.Compact(kept) {
		if b.reserved(a) && b.contains(a) {
			b.take(b.offset(a))
		}
	}
	b.usable = b.free
	return b, nil
}

// reserved reports whether an IP address is reserved and must never be allocated.
func (b *block) reserved(a netip.Addr) bool {
	if a == b.subnet.Gateway {
		return true
	}
	for _, aux := range b.subnet.Aux {
		if a == aux {
			return true
		}
	}
	p := b.subnet.Prefix
	if p.Addr().BitLen()-p.Bits() < 2 {
		return false // In a point-to-point subnet (RFC 3021), both addresses are usable by hosts.
	}
	return a == p.Addr() || p.Addr().Is4() && a == last(p)
}

func (b *block) contains(a netip.Addr) bool {
	return b.rng.Contains(a) && b.offset(a) < b.size
}

// offset returns the index of an IP address in the block's range. The range is aligned to its size, so only
// the low 32 bits can differ. If the range is larger than the bitmap, addresses beyond the bitmap get an
// offset of at least b.size.
func (b *block) offset(a netip.Addr) uint32 {
	lo, start := a.As16(), b.rng.Addr().As16()
	for i := range 12 {
		if lo[i] != start[i] {
			return b.size
		}
	}
	return binary.BigEndian.Uint32(lo[12:]) - binary.BigEndian.Uint32(start[12:])
}

func (b *block) at(off uint32) netip.Addr {
	raw := b.rng.Addr().As16()
	binary.BigEndian.PutUint32(raw[12:], binary.BigEndian.Uint32(raw[12:])+off)
	a := netip.AddrFrom16(raw)
	if b.rng.Addr().Is4() {
		return a.Unmap()
	}
	return a
}

// avoid replaces the set of addresses that are allocated only as a last resort.
func (b *block) avoid(ranges []netip.Prefix) {
	b.avoided = nil
	for _, r := range ranges {
		if !r.Overlaps(b.rng) {
			continue
		}
		from, to := uint32(0), b.size-1
		if r.Bits() > b.rng.Bits() {
			from, to = b.offset(r.Masked().Addr()), min(to, b.offset(last(r)))
		}
		if b.avoided == nil {
			b.avoided = make([]uint64, len(b.used))
		}
		for off := from; off <= to; off++ {
			if off%64 == 0 && off+63 <= to {
				b.avoided[off/64] = ^uint64(0)
				off += 63
			} else {
				b.avoided[off/64] |= 1 << (off % 64)
			}
		}
	}
}

// search returns the first free address at or after an offset. If avoided is true, it searches only the
// avoided addresses, and otherwise only the other addresses. It checks 64 addresses at a time, so a /16 takes
// at most about a thousand steps.
func (b *block) search(from uint32, avoided bool) (uint32, bool) {
	if b.free == 0 || avoided && b.avoided == nil {
		return 0, false
	}
	for w := from / 64; w < uint32(len(b.used)); w++ {
		vacant := ^b.used[w]
		if avoided {
			vacant &= b.avoided[w]
		} else if b.avoided != nil {
			vacant &^= b.avoided[w]
		}
		if w == from/64 {
			vacant &= ^uint64(0) << (from % 64)
		}
		if vacant == 0 {
			continue
		}
		off := w*64 + uint32(bits.TrailingZeros64(vacant))
		return off, off < b.size
	}
	return 0, false
}

func (b *block) take(off uint32) bool {
	w, bit := off/64, uint64(1)<<(off%64)
	if b.used[w]&bit != 0 {
		return false
	}
	b.used[w] |= bit
	b.free--
	return true
}

func (b *block) release(off uint32) {
	w, bit := off/64, uint64(1)<<(off%64)
	if b.used[w]&bit != 0 {
		b.used[w] &^= bit
		b.free++
	}
}

// last returns the highest address of a prefix.
func last(p netip.Prefix) netip.Addr {
	raw := p.Masked().Addr().AsSlice()
	for i := p.Bits(); i < len(raw)*8; i++ {
		raw[i/8] |= 1 << (7 - i%8)
	}
	a, _ := netip.AddrFromSlice(raw)
	return a
}
