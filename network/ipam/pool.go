// Package ipam allocates the IP addresses of a network. A pool exists only in memory: the caller must store
// each allocated address before using it, and rebuilds pools from the store. Allocation is deterministic, so
// the same calls in the same order return the same addresses.
package ipam

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Pool manages the IP addresses of one network, which may have several subnets.
type Pool struct {
	network string // the network name, for error messages
	blocks  []*block
	sorted  []*block // the same blocks, sorted by address
	cursor  cursor
}

// cursor is the position at which the next search for a free address starts. Searches go through the subnets
// in order.
type cursor struct {
	block  int
	offset uint32
}

// New returns an empty address pool for a network. The pool never allocates a subnet's gateway, the addresses
// that the user reserved, or the IPv4 network and broadcast addresses.
func New(network string, subnets []api.Subnet) (*Pool, error) {
	p := &Pool{network: network}
	for _, s := range subnets {
		if err := p.Add(s); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// Add adds a subnet to the pool.
func (p *Pool) Add(s api.Subnet) error {
	b, err := newBlock(s)
	if err != nil {
		return fmt.Errorf("network %q: %w", p.network, err)
	}
	p.blocks = append(p.blocks, b)
	i, _ := p.position(b.rng.Addr())
	p.sorted = slices.Insert(p.sorted, i, b)
	return nil
}

// Remove removes a subnet and all its addresses from the pool.
func (p *Pool) Remove(subnet netip.Prefix) {
	i := slices.Index(p.Subnets(), subnet)
	if i < 0 {
		return
	}
	gone := p.blocks[i]
	p.blocks = slices.Delete(p.blocks, i, i+1)
	p.sorted = slices.DeleteFunc(p.sorted, func(b *block) bool { return b == gone })
	switch {
	case i < p.cursor.block:
		p.cursor.block--
	case i == p.cursor.block:
		p.cursor = cursor{block: i % max(1, len(p.blocks))}
	}
}

func (p *Pool) position(a netip.Addr) (int, bool) {
	return slices.BinarySearchFunc(p.sorted, a, func(b *block, a netip.Addr) int { return b.rng.Addr().Compare(a) })
}

// find returns the block that contains an IP address, or nil if no block does.
func (p *Pool) find(a netip.Addr) *block {
	i, first := p.position(a)
	if !first {
		i--
	}
	if i < 0 || !p.sorted[i].contains(a) {
		return nil
	}
	return p.sorted[i]
}

// Contains reports whether an IP address belongs to the pool, regardless of whether it is allocated.
func (p *Pool) Contains(a netip.Addr) bool { return p.find(a) != nil }

// Avoid makes Next skip the given IP ranges. Each call replaces the ranges of the previous call.
func (p *Pool) Avoid(ranges []netip.Prefix) {
	for _, b := range p.blocks {
		b.avoid(ranges)
	}
}

// Subnets returns the subnets of the pool.
func (p *Pool) Subnets() []netip.Prefix {
	out := make([]netip.Prefix, len(p.blocks))
	for i, b := range p.blocks {
		out[i] = b.subnet.Prefix
	}
	return out
}

// Next allocates an IP address and returns it with the prefix length of its subnet. It continues where the
// previous call stopped, so that a freed address is reused as late as possible. This gives neighbor caches
// and conntrack entries for the previous owner time to expire.
func (p *Pool) Next() (netip.Prefix, error) { return p.next(false) }

// NextAvoided is like Next, but allocates from the ranges passed to Avoid. It is the fallback when no other
// address is free.
func (p *Pool) NextAvoided() (netip.Prefix, error) { return p.next(true) }

func (p *Pool) next(avoided bool) (netip.Prefix, error) {
	// The starting subnet is searched twice: first from the cursor, and finally from its beginning.
	at := p.cursor
	for i := 0; len(p.blocks) > 0 && i <= len(p.blocks); i++ {
		b := p.blocks[at.block]
		if off, ok := b.search(at.offset, avoided); ok && b.take(off) {
			p.cursor = cursor{at.block, off + 1}
			return netip.PrefixFrom(b.at(off), b.subnet.Prefix.Bits()), nil
		}
		at = cursor{block: (at.block + 1) % len(p.blocks)}
	}
	return netip.Prefix{}, fmt.Errorf("network %q has no free address: %s: %w", p.network, p.usage(), errdefs.ErrResourceExhausted)
}

// Claim allocates a specific IP address.
func (p *Pool) Claim(a netip.Addr) (netip.Prefix, error) {
	for _, b := range p.blocks {
		switch {
		case !b.subnet.Prefix.Contains(a):
			continue
		case !b.contains(a):
			return netip.Prefix{}, fmt.Errorf(
				"network %q: address %s is not in %s, the range that addresses are allocated from: %w",
				p.network,
				a,
				b.rng,
				errdefs.ErrInvalidArgument,
			)
		case b.reserved(a) || !b.take(b.offset(a)):
			return netip.Prefix{}, fmt.Errorf("network %q: address %s: Address already in use: %w", p.network, a, errdefs.ErrConflict)
		}
		return netip.PrefixFrom(a, b.subnet.Prefix.Bits()), nil
	}
	return netip.Prefix{}, fmt.Errorf("network %q has no subnet that contains address %s: %w", p.network, a, errdefs.ErrInvalidArgument)
}

// Usable reports whether a host may have an IP address in one of the subnets, even outside the range that addresses are
// allocated from. It returns the address with the prefix length of that subnet.
func (p *Pool) Usable(a netip.Addr) (netip.Prefix, bool) {
	for _, b := range p.blocks {
		if b.subnet.Prefix.Contains(a) && !b.reserved(a) {
			return netip.PrefixFrom(a, b.subnet.Prefix.Bits()), true
		}
	}
	return netip.Prefix{}, false
}

// MarkUsed marks an IP address as allocated when the pool is rebuilt, and reports whether the address was
// free. An address outside the pool, for example after its range was changed, needs no mark because the pool
// never allocates it.
func (p *Pool) MarkUsed(a netip.Addr) bool {
	b := p.find(a)
	return b == nil || b.take(b.offset(a))
}

// Release frees an IP address. Releasing an address that is already free has no effect.
func (p *Pool) Release(a netip.Addr) {
	if b := p.find(a); b != nil && !b.reserved(a) {
		b.release(b.offset(a))
	}
}

// Resume sets where a rebuilt IP address pool starts to search for free addresses. The argument is the most
// recently allocated address that is still in use, and the search starts half of the network's size away from
// that address. Addresses that were freed recently are unknown but are close to that address, so this delays
// their reuse.
func (p *Pool) Resume(a netip.Addr) {
	var all, place uint64
	ours := false
	for _, b := range p.blocks {
		if b.contains(a) {
			place, ours = all+uint64(b.offset(a)), true
		}
		all += uint64(b.size)
	}
	if !ours {
		return
	}
	place = (place + all/2) % all
	for i, b := range p.blocks {
		if place < uint64(b.size) {
			p.cursor = cursor{i, uint32(place)}
			return
		}
		place -= uint64(b.size)
	}
}

// Free returns the number of free addresses.
func (p *Pool) Free() int {
	n := 0
	for _, b := range p.blocks {
		n += b.free
	}
	return n
}

func (p *Pool) usage() string {
	if len(p.blocks) == 0 {
		return "it has no subnet"
	}
	var names []string
	usable := 0
	for i, b := range p.blocks {
		if usable += b.usable; i < maxListedSubnets {
			names = append(names, b.rng.String())
		}
	}
	more := ""
	if n := len(p.blocks) - maxListedSubnets; n > 0 {
		more = fmt.Sprintf(" and %d more subnets", n)
	}
	return fmt.Sprintf("all %d addresses of %s%s are in use", usable, strings.Join(names, ", "), more)
}

// maxListedSubnets is the maximum number of subnets that an error message lists. A network may have hundreds of subnets.
const maxListedSubnets = 3
