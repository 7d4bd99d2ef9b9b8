package routeapi

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

const (
	// lookupTime limits how long slow DNS servers can delay an API request.
	lookupTime = time.Second
	// maxLookups limits the number of domains that are resolved at once. One request may contain hundreds.
	maxLookups = 32
)

// Check lists what must be verified outside the cluster state, in DNS and in the image, for the HTTP routes
// of a service that is being deployed.
type Check struct {
	hosts []string // The domains that need a certificate from a public CA.
	image string
	ports map[uint16]string // The target ports of the tasks, each with the label that sets it.
	// challenges has the certificates that are ordered with DNS challenges, by domain.
	challenges map[string]acme.DNSChallenge
}

// Check returns what must be verified for a service. old is the spec before the deployment, or nil for a new
// service. Settings that did not change are skipped, because the user was already warned about them.
func (r *Compiled) Check(s *api.Service, old *swarm.ServiceSpec) Check {
	var check Check
	rerouted := old == nil || !maps.Equal(api.HTTPLabels(old.Labels), api.HTTPLabels(s.Spec.Labels))
	if !api.RoutesHTTP(s.Spec.Labels) || !rerouted && sameImage(old, &s.Spec) {
		return check
	}
	check.ports = map[uint16]string{}
	if box := s.Spec.TaskTemplate.ContainerSpec; box != nil {
		check.image, _ = specs.CutRebuilt(box.Image)
	}
	if rerouted {
		check.challenges = r.dnsChallenges(s)
	}
	authority := control.AcmeSettings(r.view)
	for _, one := range r.all().routes[s.ID] {
		if one.port != 0 {
			check.ports[one.port] = one.Label()
		}
		if one.Certificate.Internal || one.Certificate.Secret != "" || !rerouted {
			continue
		}
		for _, host := range one.Hosts() {
			// With a DNS challenge, the domain may be known only in a private network.
			if _, byDNS := check.challenges[host]; authority.Public(host) && !byDNS {
				check.hosts = append(check.hosts, host)
			}
		}
	}
	slices.Sort(check.hosts)
	check.hosts = slices.Compact(check.hosts)
	return check
}

func sameImage(a, b *swarm.ServiceSpec) bool {
	x, y := a.TaskTemplate.ContainerSpec, b.TaskTemplate.ContainerSpec
	return x == y || x != nil && y != nil && x.Image == y.Image
}

// RunCheck queries the nodes and the DNS servers, and returns warnings for the user who deploys the service.
func RunCheck(ctx context.Context, c *control.Control, v *store.View, check Check) []string {
	out := check.delegationWarnings()
	if len(check.hosts) == 0 && len(check.ports) == 0 {
		return out
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTime)
	defer cancel()
	addresses, images := make(chan map[string][]netip.Addr, 1), make(chan []api.NodeImage, 1)
	go func() { addresses <- lookUp(ctx, c, check.hosts) }()
	go func() {
		if c.Images != nil && check.image != "" && len(check.ports) > 0 {
			images <- c.Images.NodeImages(ctx, check.image, nil)
		}
		close(images)
	}()
	select {
	case found := <-images:
		out = append(out, unexposed(check, found)...)
	case <-ctx.Done(): // A node did not respond in time.
	}
	cl := v.Cluster()
	proxied := cl != nil && cl.TrustedProxies() != nil
	found := <-addresses
	for _, host := range check.hosts {
		if a, ok := found[host]; ok {
			if text := dnsRecordWarning(host, a, nodeAddrs(v), proxied); text != "" {
				out = append(out, text)
			}
		}
	}
	return out
}

// lookUp resolves domains to IP addresses. A domain that does not exist has an empty list. A domain that was
// not resolved before ctx was canceled is left out.
func lookUp(ctx context.Context, c *control.Control, hosts []string) map[string][]netip.Addr {
	if c.Resolver == nil || len(hosts) == 0 {
		return nil
	}
	type answer struct {
		host  string
		addrs []netip.Addr
		err   error
	}
	hosts = hosts[:min(len(hosts), maxLookups)]
	answers := make(chan answer, len(hosts))
	for _, host := range hosts {
		go func() {
			addrs, err := c.Resolver.LookupNetIP(ctx, "ip", host+".") // The trailing dot disables the search domains of resolv.conf.
			answers <- answer{host, addrs, err}
		}()
	}
	out := map[string][]netip.Addr{}
	for range hosts {
		select {
		case a := <-answers:
			var no *net.DNSError
			if a.err == nil || errors.As(a.err, &no) && no.IsNotFound {
				out[a.host] = a.addrs
			}
		case <-ctx.Done():
			return out
		}
	}
	return out
}

// dnsRecordWarning returns a warning if a domain does not resolve to the nodes of the cluster. It returns "" if the DNS
// record is correct, or if that cannot be determined. proxied is true if a trusted proxy forwards requests to
// the nodes.
func dnsRecordWarning(host string, found, nodes []netip.Addr, proxied bool) string {
	public := slices.DeleteFunc(slices.Clone(nodes), func(a netip.Addr) bool { return !api.Public(a) })
	slices.SortFunc(public, netip.Addr.Compare)
	public = slices.Compact(public)
	where := "the public IP addresses of the nodes"
	if len(public) > 0 {
		where = "the IP address of a node, such as " + public[0].String()
	}
	if len(found) == 0 {
		return fmt.Sprintf("%s has no DNS record, so clients cannot find it and no certificate can be issued for it: add a record with %s", host, where)
	}
	for i, a := range found {
		found[i] = a.Unmap().WithZone("")
	}
	leads := func(a netip.Addr) bool { return slices.Contains(nodes, a) }
	switch outside := slices.ContainsFunc(found, api.Public); {
	case proxied, slices.ContainsFunc(found, leads):
		return ""
	case outside && len(public) == 0: // The nodes are behind NAT.
		return ""
	}
	return fmt.Sprintf("the DNS record of %s resolves to %s, which is not a node of this cluster: "+
		"change it to %s, unless that is a load balancer in front of the nodes", host, found[0], where)
}

func nodeAddrs(v *store.View) (out []netip.Addr) {
	for n := range v.Nodes.All() {
		if public := api.PublicAddrOf(n.Spec.Labels); public.IsValid() {
			out = append(out, public)
		}
		for _, e := range n.Underlay.Endpoints {
			out = append(out, e.Addr())
		}
		if n.Inside() {
			continue // Clients cannot reach an address inside the WireGuard network.
		}
		texts := []string{n.Status.Addr, n.DataPath}
		if host, _, err := net.SplitHostPort(n.Addr); err == nil {
			texts = append(texts, host)
		}
		for _, text := range texts {
			if a, err := netip.ParseAddr(text); err == nil {
				out = append(out, a.Unmap().WithZone(""))
			}
		}
	}
	return out
}

// unexposed returns warnings for route ports that the image does not expose, according to the nodes that have
// the image. The tasks may still listen on those ports.
func unexposed(check Check, nodes []api.NodeImage) (out []string) {
	var exposed []uint16
	for _, n := range nodes {
		exposed = append(exposed, n.Ports...)
	}
	if len(exposed) == 0 {
		return nil
	}
	slices.Sort(exposed)
	exposed = slices.Compact(exposed)
	for _, port := range slices.Sorted(maps.Keys(check.ports)) {
		if !slices.Contains(exposed, port) {
			name := check.image
			if ref, err := reference.ParseNormalizedNamed(name); err == nil {
				name = reference.FamiliarName(ref)
			}
			list := strings.Trim(strings.ReplaceAll(fmt.Sprint(exposed), " ", ", "), "[]")
			out = append(out, fmt.Sprintf("requests go to port %d of the tasks, which image %s does not expose: "+
				"unless the tasks listen on that port, set another port; the image exposes %s", port, name, list))
		}
	}
	return out
}
