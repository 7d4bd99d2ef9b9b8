package dns

import (
	"math/rand/v2"
	"net/netip"
	"strings"

	"github.com/miekg/dns"
)

// ttl is the TTL, in seconds, of DNS answers for cluster names. It is short because tasks change often.
const ttl = 1

// answer returns the reply to a DNS query for a cluster name or a reverse lookup of a cluster IP address. It
// returns nil for all other queries.
func (z *Zone) answer(a Client, query *dns.Msg) *dns.Msg {
	q := query.Question[0]
	if q.Qclass != dns.ClassINET {
		return nil
	}
	reply := new(dns.Msg).SetReply(query)
	reply.Authoritative, reply.RecursionAvailable = true, true
	head := func(t uint16) dns.RR_Header {
		return dns.RR_Header{Name: q.Name, Rrtype: t, Class: dns.ClassINET, Ttl: ttl}
	}
	if addr, ok := reversed(q.Name); ok {
		name, ours := z.Reverse(a, addr)
		switch {
		case name != "":
			if q.Qtype == dns.TypePTR || q.Qtype == dns.TypeANY {
				reply.Answer = []dns.RR{&dns.PTR{Hdr: head(dns.TypePTR), Ptr: dns.Fqdn(name)}}
			}
		case ours:
			reply.Rcode = dns.RcodeNameError
		default:
			return nil
		}
		return reply
	}
	addrs, known := z.Lookup(a, q.Name)
	if !known {
		return nil
	}
	// A cluster name that has no address of the requested IP family gets an empty answer, because clients
	// that query both families wait for both answers.
	for _, addr := range addrs {
		switch {
		case addr.Is4() && (q.Qtype == dns.TypeA || q.Qtype == dns.TypeANY):
			reply.Answer = append(reply.Answer, &dns.A{Hdr: head(dns.TypeA), A: addr.AsSlice()})
		case addr.Is6() && (q.Qtype == dns.TypeAAAA || q.Qtype == dns.TypeANY):
			reply.Answer = append(reply.Answer, &dns.AAAA{Hdr: head(dns.TypeAAAA), AAAA: addr.AsSlice()})
		}
	}
	// Shuffle the records, because many clients use only the first address.
	rand.Shuffle(len(reply.Answer), func(i, j int) {
		reply.Answer[i], reply.Answer[j] = reply.Answer[j], reply.Answer[i]
	})
	return reply
}

// Domains for reverse lookups.
const (
	reverse4 = ".in-addr.arpa."
	reverse6 = ".ip6.arpa."
)

// reversed extracts the IP address from the name in a reverse DNS lookup.
func reversed(name string) (netip.Addr, bool) {
	name = strings.ToLower(name)
	if s, ok := strings.CutSuffix(name, reverse4); ok {
		p := strings.Split(s, ".")
		if len(p) != 4 {
			return netip.Addr{}, false
		}
		a, err := netip.ParseAddr(p[3] + "." + p[2] + "." + p[1] + "." + p[0])
		return a, err == nil
	}
	s, ok := strings.CutSuffix(name, reverse6)
	if !ok || len(s) != 63 {
		return netip.Addr{}, false
	}
	var b strings.Builder
	for i := 62; i >= 0; i -= 2 {
		b.WriteByte(s[i])
		if n := 62 - i; n%8 == 6 && i > 0 {
			b.WriteByte(':')
		}
	}
	a, err := netip.ParseAddr(b.String())
	return a, err == nil
}
