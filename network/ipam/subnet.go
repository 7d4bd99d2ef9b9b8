package ipam

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"net/netip"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
)

// AllocateSubnet finds a subnet with the given prefix length in one of the pools that overlaps none of the
// ranges in used. The search starts after last, the most recently allocated subnet, so that a freed subnet is
// reused as late as possible.
func AllocateSubnet(pools []netip.Prefix, length int, used []netip.Prefix, last netip.Prefix) (netip.Prefix, error) {
	return AnotherSubnet(pools, length, 0, used, last)
}

// share limits the size of an additional subnet to 1/share of the addresses that its network already has, and
// to 1/share of the free addresses in the pools.
const share = 4

// AnotherSubnet allocates an additional subnet for a network. The parameter "have" is the number of IP
// addresses that the network already has, and "length" is the prefix length of the smallest subnet. Larger
// networks get larger subnets, so that any network needs only a few: 44 subnets for a million addresses. At
// most a fifth of a network's addresses are unused when it gets another subnet, and a network grows in
// smaller steps before it takes the last free addresses from other networks.
func AnotherSubnet(pools []netip.Prefix, length int, have uint64, used []netip.Prefix, last netip.Prefix) (netip.Prefix, error) {
	busy := spans(used)
	most := min(have, unused(pools, busy)) / share
	for l := 33 - bits.Len64(most); l < length; l++ {
		if p, ok := find(pools, l, busy, last); ok {
			return p, nil
		}
	}
	if p, ok := find(pools, length, busy, last); ok {
		return p, nil
	}
	var names []string
	for _, p := range pools {
		names = append(names, p.String())
	}
	return netip.Prefix{}, fmt.Errorf("the cluster's address pools (%s) have no free subnet of size %d left: %w",
		strings.Join(names, ", "), length, errdefs.ErrResourceExhausted)
}

// unused counts the addresses in the pools that are not in any of the busy ranges.
func unused(pools []netip.Prefix, busy []span) (n uint64) {
	for _, p := range spans(pools) {
		n += p.end - p.start
		for _, b := range busy {
			if from, to := max(p.start, b.start), min(p.end, b.end); from < to {
				n -= to - from
			}
		}
	}
	return n
}

func find(pools []netip.Prefix, length int, busy []span, last netip.Prefix) (netip.Prefix, bool) {
	slots := make([]slot, 0, len(pools))
	for _, p := range pools {
		if p = p.Masked(); p.Addr().Is4() && p.Bits() <= length && length <= 32 {
			slots = append(slots, slot{number(p.Addr()), 1 << (length - p.Bits())})
		}
	}
	size := uint64(1) << (32 - length)
	first, from := 0, uint64(0)
	for i, s := range slots {
		if a := last.Addr(); last.IsValid() && a.Is4() && number(a) >= s.start && number(a) < s.start+s.count*size {
			end := number(last.Masked().Addr()) + 1<<(32-last.Bits())
			first, from = i, (end-s.start+size-1)/size
		}
	}
	// The starting pool is searched twice: first from the previous allocation, and finally from its beginning.
	for i := 0; len(slots) > 0 && i <= len(slots); i++ {
		if start, ok := slots[(first+i)%len(slots)].free(from, size, busy); ok {
			return netip.PrefixFrom(address(start), length), true
		}
		from = 0
	}
	return netip.Prefix{}, false
}

// slot represents an address pool as a sequence of count subnets of equal size.
type slot struct{ start, count uint64 }

// span is a range of IPv4 addresses. The end is exclusive.
type span struct{ start, end uint64 }

// spans converts IPv4 prefixes to sorted address ranges and merges ranges that touch or overlap.
func spans(prefixes []netip.Prefix) (out []span) {
	for _, p := range prefixes {
		if p.IsValid() && p.Addr().Is4() {
			start := number(p.Masked().Addr())
			out = append(out, span{start, start + 1<<(32-p.Bits())})
		}
	}
	slices.SortFunc(out, func(a, b span) int { return int(int64(a.start) - int64(b.start)) })
	joined := out[:0]
	for _, s := range out {
		if n := len(joined); n > 0 && s.start <= joined[n-1].end {
			joined[n-1].end = max(joined[n-1].end, s.end)
		} else {
			joined = append(joined, s)
		}
	}
	return joined
}

// free returns the start address of the first free subnet at or after the index from.
func (s slot) free(from, size uint64, busy []span) (uint64, bool) {
	for n := from; n < s.count; {
		start := s.start + n*size
		// It is enough to check the first busy range that ends after the start of the candidate subnet.
		i, _ := slices.BinarySearchFunc(busy, start, func(b span, at uint64) int {
			if b.end <= at {
				return -1
			}
			return 1
		})
		if i == len(busy) || busy[i].start >= start+size {
			return start, true
		}
		n = max(n+1, (busy[i].end-s.start+size-1)/size)
	}
	return 0, false
}

func number(a netip.Addr) uint64 {
	b := a.As4()
	return uint64(binary.BigEndian.Uint32(b[:]))
}

func address(n uint64) netip.Addr {
	var b [4]byte
	binary.BigEndian.PutUint32(b[:], uint32(n))
	return netip.AddrFrom4(b)
}
