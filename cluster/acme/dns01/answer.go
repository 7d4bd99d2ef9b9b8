package dns01

import (
	"slices"

	"github.com/miekg/dns"
)

// recordTTL is in seconds. It is short, because the next challenge for the same name has another value.
const recordTTL = 1

func header(name string, kind uint16) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: kind, Class: dns.ClassINET, Ttl: recordTTL}
}

func txt(name, value string) dns.RR {
	return &dns.TXT{Hdr: header(name, dns.TypeTXT), Txt: []string{value}}
}

func soa(r Record) dns.RR {
	primary := r.Zone
	if len(r.NameServers) > 0 {
		primary = r.NameServers[0]
	}
	return &dns.SOA{Hdr: header(r.Zone, dns.TypeSOA), Ns: primary, Mbox: ".", Serial: 1, Minttl: recordTTL}
}

// answer returns a node's response to a query, or nil if the message gets none. It refuses all names outside the
// zones of the records.
func answer(query *dns.Msg, records []Record) *dns.Msg {
	if query.Response || len(query.Question) != 1 {
		return nil
	}
	response := new(dns.Msg).SetReply(query)
	if query.IsEdns0() != nil {
		response.SetEdns0(maxDatagram, false)
	}
	question := query.Question[0]
	name := dns.CanonicalName(question.Name) // Resolvers randomize the case of names.
	i := slices.IndexFunc(records, func(r Record) bool { return dns.IsSubDomain(r.Zone, name) })
	if i < 0 || query.Opcode != dns.OpcodeQuery || question.Qclass != dns.ClassINET {
		response.Rcode = dns.RcodeRefused
		return response
	}
	response.Authoritative = true
	switch isApex := name == records[i].Zone; {
	case question.Qtype == dns.TypeTXT:
		for _, r := range records {
			if r.Name == name {
				response.Answer = append(response.Answer, txt(question.Name, r.Value))
			}
		}
	case question.Qtype == dns.TypeSOA && isApex:
		response.Answer = []dns.RR{soa(records[i])}
	case question.Qtype == dns.TypeNS && isApex:
		for _, server := range records[i].NameServers {
			response.Answer = append(response.Answer, &dns.NS{Hdr: header(question.Name, dns.TypeNS), Ns: server})
		}
	}
	if len(response.Answer) == 0 {
		// NXDOMAIN would tell resolvers that the names below this one do not exist either.
		response.Ns = []dns.RR{soa(records[i])}
	}
	return response
}
