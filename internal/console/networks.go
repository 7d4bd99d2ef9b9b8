package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// networkRow describes a network and the services attached to it.
type networkRow struct {
	network.Summary
	Subnets   []string
	Encrypted bool
	Services  names
	Access    []flow
	Hidden    int // Hidden is the number of access rules (flows) that are not shown.
}

// flow describes which clients may connect to a group of services on a network.
type flow struct {
	To names
	// Everybody is true if every client on the network may connect. Otherwise, only the services in From may
	// connect. An entry in From includes ports if the service is restricted to those ports.
	Everybody bool
	From      names
	// Absent lists clients that are allowed to connect but are not attached to the network.
	Absent []string
}

// networksPage is the data for the page that lists all networks.
type networksPage struct {
	excerpt[networkRow]
	// From and To are the two services in the user's connection check, which asks whether From may connect to To.
	From, To string
	Answer   *api.Connection
	Problem  string
	Names    []string // Names are the service names that the user can select.
	May      bool     // May is true if the user has permission to run the connection check.
}

func networks(v *visit) (any, error) {
	rights, err := v.rights()
	if err != nil {
		return nil, err
	}
	all, services, err := v.networksAndServices(rights)
	if err != nil {
		return nil, err
	}
	on := servicesByNetwork(all, services)
	slices.SortFunc(all, func(a, b network.Summary) int { return format.Naturally(a.Name, b.Name) })
	s := networksPage{May: rights.May("read service")}
	found := search(v, all, func(n network.Summary) string {
		text := []string{n.Name, n.ID, n.Driver}
		for _, c := range n.IPAM.Config {
			text = append(text, c.Subnet)
		}
		for _, service := range on[n.ID] {
			text = append(text, service.Spec.Name)
		}
		return strings.Join(text, " ")
	})
	s.excerpt = excerpt[networkRow]{Search: found.Search, All: found.All, More: found.More}
	for _, n := range found.Items {
		s.Items = append(s.Items, newNetworkRow(n, on[n.ID]))
	}
	if s.May {
		s.ask(v)
		for _, service := range services[:min(len(services), maxListRows)] {
			s.Names = append(s.Names, service.Spec.Name)
		}
	}
	return s, nil
}

// ask runs the connection check that the user requested: whether one service may connect to another.
func (s *networksPage) ask(v *visit) {
	s.From, s.To = strings.TrimSpace(v.URL.Query().Get("from")), strings.TrimSpace(v.URL.Query().Get("to"))
	if s.From == "" || s.To == "" {
		return
	}
	found, err := cachedForVisit(v, "connection", specsEvery, func() (api.Explanation, error) {
		return v.cluster.Explain(v.Context(), s.To, endpoint.ExplainParams{From: s.From})
	})
	s.Answer = found.Connection
	if err != nil {
		s.Problem = plain(err)
	}
}

// specsEvery is how often pages refetch the specs of all services, which is a large response.
const specsEvery = 5 * time.Second

// services returns all services sorted by name, or nil if the user lacks permission to read services.
func (v *visit) services(r rights) ([]swarm.Service, error) {
	if !r.May("read service") {
		return nil, nil
	}
	return cachedForVisit(v, "services", specsEvery, func() ([]swarm.Service, error) {
		list, err := v.conn.ServiceList(v.Context(), swarm.ServiceListOptions{})
		slices.SortFunc(list, func(a, b swarm.Service) int { return format.Naturally(a.Spec.Name, b.Spec.Name) })
		return list, err
	})
}

func (v *visit) networksAndServices(r rights) (all []network.Summary, services []swarm.Service, err error) {
	if all, err = v.cluster.Networks(v.Context(), endpoint.NetworkFilter{}); err != nil {
		return nil, nil, err
	}
	services, err = v.services(r)
	return all, services, err
}

// servicesByNetwork returns the services on each network, keyed by network ID. A service spec may refer to a
// network by name instead of by ID.
func servicesByNetwork(all []network.Summary, services []swarm.Service) map[string][]swarm.Service {
	ids := map[string]string{}
	for _, n := range all {
		ids[n.ID], ids[n.Name] = n.ID, n.ID
	}
	out := map[string][]swarm.Service{}
	for _, s := range services {
		on := map[string]bool{}
		for _, a := range s.Spec.TaskTemplate.Networks {
			on[ids[a.Target]] = true
		}
		// Also count the networks on which the service has a virtual IP. These include the ingress network,
		// which is used for published ports.
		for _, vip := range s.Endpoint.VirtualIPs {
			on[ids[vip.NetworkID]] = true
		}
		for id := range on {
			out[id] = append(out[id], s)
		}
	}
	return out
}

func newNetworkRow(n network.Summary, services []swarm.Service) networkRow {
	w := networkRow{Summary: n}
	_, w.Encrypted = n.Options["encrypted"]
	for _, c := range n.IPAM.Config {
		w.Subnets = append(w.Subnets, c.Subnet)
	}
	for _, s := range services {
		w.Services = append(w.Services, s.Spec.Name)
	}
	// The allow-from labels apply only to overlay networks other than the ingress network.
	if !n.Ingress && n.Driver == "overlay" {
		w.Access, w.Hidden = flows(n.Labels[api.AllowFromLabel], services)
	}
	return w
}

// maxFlowsShown is the maximum number of access rules shown for a network. Users can look up the other rules with
// the connection check.
const maxFlowsShown = 50

// flows describes which clients may connect to the services on a network. Services with the same allowed
// clients are grouped together. Unrestricted services come last.
func flows(ofNetwork string, on []swarm.Service) (out []flow, more int) {
	// The stack is part of the key because the same label selects different clients in different stacks.
	type rule struct{ label, stack string }
	by := map[rule][]api.Identity{}
	var clients []api.Identity
	for i := range on {
		s := &on[i].Spec
		who := api.IdentityOf(s)
		clients = append(clients, who)
		r := rule{label: cmp.Or(s.Labels[api.AllowFromLabel], ofNetwork)}
		if r.label != "" {
			r.stack = who.Stack
		}
		by[r] = append(by[r], who)
	}
	open := by[rule{}]
	delete(by, rule{})
	limited := slices.SortedFunc(maps.Keys(by), func(a, b rule) int { return format.Naturally(by[a][0].Name, by[b][0].Name) })
	more = max(0, len(limited)-maxFlowsShown)
	for _, r := range limited[:len(limited)-more] {
		f := flow{To: identityNames(by[r])}
		if allowed, err := api.ParseAllowFrom(r.label); err == nil { // The label was already validated when it was stored.
			f.allow(allowed, by[r], clients)
		}
		out = append(out, f)
	}
	if len(open) > 0 {
		out = append(out, flow{To: identityNames(open), Everybody: true})
	}
	return out, more
}

func identityNames(services []api.Identity) (out names) {
	for _, s := range services {
		out = append(out, s.Name)
	}
	return out
}

// allow adds the clients that an allow-from label permits to the network access rule that the web console
// displays. The clients keep their order.
func (f *flow) allow(allowed api.AllowFrom, to, clients []api.Identity) {
	known := make([]bool, len(allowed))
	for _, c := range clients {
		if len(to) == 1 && c.Same(to[0]) {
			continue
		}
		var ports []string
		may, all := false, false
		for i, a := range allowed {
			if !a.Matches(c, to[0]) {
				continue
			}
			may, known[i] = true, true
			if a.Port == 0 {
				all = true
			} else {
				ports = append(ports, fmt.Sprintf("%d/%s", a.Port, a.Protocol))
			}
		}
		switch {
		case all:
			f.From = append(f.From, c.Name)
		case may:
			f.From = append(f.From, c.Name+" on "+strings.Join(ports, ", "))
		}
	}
	for i, a := range allowed {
		f.Everybody = f.Everybody || a.Any && a.Port == 0
		if !known[i] && !a.Any {
			f.Absent = append(f.Absent, a.String())
		}
	}
}
