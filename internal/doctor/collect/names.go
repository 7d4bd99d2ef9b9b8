package collect

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/doctor"
)

// nameClashes returns the DNS names that services of several stacks share on the same network. It checks only
// the networks that this node knows about.
func nameClashes(s *api.NodeState) (all []doctor.NameClash) {
	for id, n := range s.Networks {
		members := map[string]string{}           // maps a stack to the name of one of its services or containers on the network
		owners := map[string]map[string]string{} // maps a DNS name and a stack to one of the stack's services that has that name
		for _, e := range s.Endpoints {
			for _, on := range e.Names {
				if on.NetworkID != id {
					continue
				}
				members[e.Stack] = firstName(members[e.Stack], e.ServiceName)
				for _, name := range append([]string{e.ServiceName}, on.Aliases...) {
					name = strings.ToLower(name)
					if owners[name] == nil {
						owners[name] = map[string]string{}
					}
					owners[name][e.Stack] = firstName(owners[name][e.Stack], e.ServiceName)
				}
			}
		}
		for _, r := range s.Remotes {
			if len(r.Names) > 0 && slices.ContainsFunc(r.Networks, func(at api.Attachment) bool { return at.NetworkID == id }) {
				members[""] = firstName(members[""], r.Names[0])
			}
		}
		for name, by := range owners {
			others := maps.Clone(members)
			maps.DeleteFunc(others, func(stack, _ string) bool { return by[stack] != "" })
			if len(by) > 1 && len(others) > 0 {
				all = append(all, doctor.NameClash{
					Network: n.Spec.Name, Name: name, Services: slices.Sorted(maps.Values(by)), Asker: slices.Min(slices.Collect(maps.Values(others))),
				})
			}
		}
	}
	slices.SortFunc(all, func(a, b doctor.NameClash) int {
		return cmp.Or(cmp.Compare(a.Network, b.Network), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// firstName returns the first of two names in alphabetical order; "" means none.
func firstName(a, b string) string {
	if a == "" || b < a {
		return b
	}
	return a
}
