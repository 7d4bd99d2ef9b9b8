package dns01

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
)

const (
	queryTimeout = 3 * time.Second
	// maxDatagram is the largest DNS message that no link needs to fragment.
	maxDatagram = 1232
	// maxServers limits the queries that the owner of a zone can cause.
	maxServers = 16
)

// nameServer is one IP address of an authoritative server.
type nameServer struct {
	name string
	ip   string
}

// String implements fmt.Stringer.
func (s nameServer) String() string { return strings.TrimSuffix(s.name, ".") + " (" + s.ip + ")" }

// reply is the response of a name server.
type reply struct {
	*dns.Msg
	from nameServer
}

func (c *Client) exchange(ctx context.Context, client *dns.Client, server string, request *dns.Msg) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, client.Timeout)
	defer cancel()
	conn, err := hostnet.Or(c.Network).Dial(ctx, client.Net, server)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // The library only observes deadlines.
	response, _, err := client.ExchangeWithConnContext(ctx, request, &dns.Conn{Conn: conn})
	return response, err
}

// query returns a server's response, or nil if the server fails, refuses or does not answer.
func (c *Client) query(ctx context.Context, server, name string, kind uint16, recursive bool) *dns.Msg {
	for _, network := range []string{"udp", "tcp"} {
		request := new(dns.Msg).SetQuestion(name, kind).SetEdns0(maxDatagram, false)
		request.RecursionDesired = recursive
		response, err := c.exchange(ctx, &dns.Client{Net: network, Timeout: queryTimeout}, withPort(server), request)
		if err != nil || response.Truncated {
			continue
		}
		if response.Rcode != dns.RcodeSuccess && response.Rcode != dns.RcodeNameError {
			return nil
		}
		return response
	}
	return nil
}

// resolve asks a provider's resolvers in turn.
func (c *Client) resolve(ctx context.Context, p Provider, name string, kind uint16) (*dns.Msg, error) {
	resolvers := p.Resolvers
	if len(resolvers) == 0 {
		resolvers = []string{"127.0.0.1"} // This is the default of resolv.conf.
		if config, err := dns.ClientConfigFromFile("/etc/resolv.conf"); err == nil && len(config.Servers) > 0 {
			resolvers = config.Servers
		}
	}
	for _, resolver := range resolvers {
		if response := c.query(ctx, resolver, name, kind, true); response != nil {
			return response, nil
		}
	}
	return nil, fmt.Errorf("the resolver %s has no answer for %s", strings.Join(resolvers, " or "), name)
}

// addressesOf resolves the names of name servers. It leaves out loopback and link-local addresses, because a limited
// role can route a domain whose NS records it controls.
func (c *Client) addressesOf(ctx context.Context, p Provider, names []string) (servers []nameServer) {
	for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
		for _, name := range names {
			response, err := c.resolve(ctx, p, name, kind)
			if err != nil {
				continue
			}
			for _, record := range response.Answer {
				if record.Header().Rrtype == kind && net.ParseIP(dns.Field(record, 1)).IsGlobalUnicast() {
					servers = append(servers, nameServer{name, dns.Field(record, 1)})
				}
			}
		}
	}
	servers = servers[:min(len(servers), maxServers)]
	slices.SortFunc(servers, func(a, b nameServer) int { return strings.Compare(a.String(), b.String()) })
	return servers
}

// queryAll asks name servers for a TXT record, and returns the replies of those that answer.
func (c *Client) queryAll(ctx context.Context, servers []nameServer, name string) []reply {
	replies := make([]reply, len(servers))
	var queries sync.WaitGroup
	for i, server := range servers {
		queries.Go(func() { replies[i] = reply{c.query(ctx, server.ip, name, dns.TypeTXT, false), server} })
	}
	queries.Wait()
	return slices.DeleteFunc(replies, func(r reply) bool { return r.Msg == nil })
}

// recordsOf returns the records of one type and name in a section of a response.
func recordsOf[T dns.RR](section []dns.RR, name string) (found []T) {
	for _, record := range section {
		if typed, ok := record.(T); ok && strings.EqualFold(record.Header().Name, name) {
			found = append(found, typed)
		}
	}
	return found
}

// nameServersIn returns the sorted targets of a zone's NS records.
func nameServersIn(section []dns.RR, zone string) (names []string) {
	for _, ns := range recordsOf[*dns.NS](section, zone) {
		names = append(names, dns.CanonicalName(ns.Ns))
	}
	slices.Sort(names)
	return names[:min(len(names), maxServers)]
}
