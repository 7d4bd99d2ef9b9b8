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

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/specs"
)

const (
	// lookupTime bounds how long slow name servers can delay a request.
	lookupTime = time.Second
	// maxLookups bounds the names that are asked for at once. One request may name hundreds.
	maxLookups = 32
)

// Check is what can only be found out outside the cluster's state about the HTTP routes of a
// service that is being deployed.
type Check struct {
	hosts []string // need a certificate of a public authority
	image string
	ports map[uint16]string // of the tasks, with the label that names each
}

// Check returns what to ask about a service. old is its spec before the deployment; nil if
// it is new. What has not changed was said already.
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
	authority := control.AcmeSettings(r.view)
	for _, one := range r.all().routes[s.ID] {
		if one.port != 0 {
			check.ports[one.port] = one.Label()
		}
		if one.Certificate.Internal || one.Certificate.Secret != "" || !rerouted {
			continue
		}
		for _, host := range one.Hosts() {
			if authority.Public(host) {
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

// RunCheck asks nodes and name servers, and returns what the service's user should know.
func RunCheck(ctx context.Context, c *control.Control, v *store.View, check Check) []string {
	if len(check.hosts) == 0 && len(check.ports) == 0 {
		return nil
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
	var out []string
	select {
	case found := <-images:
		out = unexposed(check, found)
	case <-ctx.Done(): // a node is slow
	}
	cl := v.Cluster()
	proxied := cl != nil && cl.TrustedProxies() != nil
	found := <-addresses
	for _, host := range check.hosts {
		if a, ok := found[host]; ok {
			if text := astray(host, a, nodeAddrs(v), proxied); text != "" {
				out = append(out, text)
			}
		}
	}
	return out
}

// lookUp returns the addresses of names; none for one that does not exist. Those that no server
// told before ctx ended are missing.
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
			addrs, err := c.Resolver.LookupNetIP(ctx, "ip", host+".") // the domains in resolv.conf do not count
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

// astray says what is wrong with the addresses of a name that clients should find at the nodes; ""
// if nothing is, or nobody can know from here. proxied says that others pass requests on to them.
func astray(host string, found, nodes []netip.Addr, proxied bool) string {
	public := slices.DeleteFunc(slices.Clone(nodes), func(a netip.Addr) bool { return !api.Public(a) })
	slices.SortFunc(public, netip.Addr.Compare)
	public = slices.Compact(public)
	where := "the public addresses of nodes"
	if len(public) > 0 {
		where = "the address of a node, such as " + public[0].String()
	}
	if len(found) == 0 {
		return fmt.Sprintf("%s has no DNS record, so that clients do not find it, and no authority certifies it: add one with %s", host, where)
	}
	for i, a := range found {
		found[i] = a.Unmap().WithZone("")
	}
	leads := func(a netip.Addr) bool { return slices.Contains(nodes, a) }
	switch outside := slices.ContainsFunc(found, api.Public); {
	case proxied, slices.ContainsFunc(found, leads):
		return ""
	case outside && len(public) == 0: // the nodes are behind a router that translates addresses
		return ""
	}
	return fmt.Sprintf("the DNS record of %s leads to %s, which is no node of this cluster: change it to %s, unless a load balancer there leads to the nodes", host, found[0], where)
}

func nodeAddrs(v *store.View) (out []netip.Addr) {
	for n := range v.Nodes.All() {
		for _, e := range n.Underlay.Endpoints {
			out = append(out, e.Addr())
		}
		if n.Inside() {
			continue // no client reaches that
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

// unexposed names ports that the image does not expose, as far as nodes have it. Its tasks may
// listen there nevertheless.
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
			out = append(out, fmt.Sprintf("requests go to port %d of the tasks, which image %s does not expose: unless they listen there, name another port; the image exposes %s", port, name, list))
		}
	}
	return out
}
