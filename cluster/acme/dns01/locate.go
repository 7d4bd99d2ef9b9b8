package dns01

import (
	"context"
	"fmt"
	"strings"

	"github.com/miekg/dns"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// maxAliases limits the length of a chain of CNAME records.
const maxAliases = 8

// location is where a certificate authority (CA) will look for the record of a challenge.
type location struct {
	name        string // after following CNAME records
	zone        string
	serverNames []string
	servers     []nameServer
	// delegated is true if an NS record hands the name to other servers than those of its domain.
	delegated bool
}

// locate follows the CNAME and NS records of a name. It prefers the authoritative servers to the resolver, which would
// cache that a record is missing.
func (c *Client) locate(ctx context.Context, p Provider, name string) (location, error) {
	for range maxAliases {
		at, err := c.enclosingZone(ctx, p, name)
		if err != nil {
			return at, err
		}
		response := c.lookUp(ctx, p, at, name)
		if response == nil && p.Method != api.DNSDelegation {
			return at, fmt.Errorf("the name servers of %s and the resolver fail to answer for %s", at.zone, name)
		}
		if response == nil {
			// Only the resolver is reachable, and it fails for this name. That is what a delegation to the nodes
			// looks like while their port is closed.
			return location{name: name, zone: name, delegated: true}, nil
		}
		if zone := referral(response, at.zone, name); zone != "" {
			names := nameServersIn(response.Ns, zone)
			return location{name: name, zone: zone, serverNames: names, servers: c.addressesOf(ctx, p, names), delegated: true}, nil
		}
		target := aliasIn(response, name)
		// A CNAME record for *.DOMAIN also matches the name of the challenge, but only until that name has a record.
		_, parent, _ := strings.Cut(name, ".")
		if target == "" || target == aliasIn(c.lookUp(ctx, p, at, "*."+parent), "*."+parent) {
			return at, nil
		}
		if !isPlainName(target) {
			return at, fmt.Errorf("the CNAME record of %s has the invalid target %q", name, target)
		}
		name = target
	}
	return location{}, fmt.Errorf("the CNAME records at %s form a loop, or a chain of %d or more", name, maxAliases)
}

// enclosingZone finds the nearest zone above a name whose NS records the resolver knows.
func (c *Client) enclosingZone(ctx context.Context, p Provider, name string) (location, error) {
	failure := fmt.Errorf("no domain above %s has NS records", name)
	for _, start := range dns.Split(name)[1:] {
		zone := name[start:]
		response, err := c.resolve(ctx, p, zone, dns.TypeNS)
		if err != nil {
			failure = err // This zone may be delegated to the nodes, so try its parent.
			continue
		}
		if names := nameServersIn(response.Answer, zone); len(names) > 0 {
			return location{name: name, zone: zone, serverNames: names, servers: c.addressesOf(ctx, p, names)}, nil
		}
	}
	return location{}, failure
}

// lookUp asks the servers of a zone for a TXT record, or the resolver if they are unreachable. It returns nil if that
// fails, too.
func (c *Client) lookUp(ctx context.Context, p Provider, at location, name string) *dns.Msg {
	for _, r := range c.queryAll(ctx, at.servers, name) {
		if r.Authoritative || referral(r.Msg, at.zone, name) != "" {
			return r.Msg
		}
	}
	response, _ := c.resolve(ctx, p, name, dns.TypeTXT)
	return response
}

// referral returns the zone below parent to which a response delegates a name, or "".
func referral(response *dns.Msg, parent, name string) string {
	for _, record := range response.Ns {
		zone := dns.CanonicalName(record.Header().Name)
		if record.Header().Rrtype == dns.TypeNS && len(zone) > len(parent) && dns.IsSubDomain(zone, name) {
			return zone
		}
	}
	return ""
}

// aliasIn returns the target of a name's CNAME record, or "". The response may be nil.
func aliasIn(response *dns.Msg, name string) string {
	if response == nil {
		return ""
	}
	if aliases := recordsOf[*dns.CNAME](response.Answer, name); len(aliases) > 0 {
		return dns.CanonicalName(aliases[0].Target)
	}
	return ""
}
