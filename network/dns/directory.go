package dns

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Names maps lower-case DNS names to their IP addresses. A name keeps its entry even while it has no addresses.
type Names map[string][]netip.Addr

func (n Names) add(name string, addrs ...netip.Addr) { n[name] = append(n[name], addrs...) }

// Directory holds the DNS names on one network.
type Directory struct {
	Names Names // names that all clients can resolve
	// Stacks holds, for each stack with containers on this node, the DNS names of that stack's own services
	// and their containers. Services without a stack are stored under "".
	Stacks map[string]Names `json:",omitempty"`
	// ScopedServices and ScopedAliases hold DNS names of services that were deployed by a user who is
	// restricted to certain stacks (see api.Scope). These names do not start with their stack's name, so
	// other stacks could use the same names for something else. They are therefore looked up only if the name
	// is not in the Names field, and an alias only if no service has that name.
	ScopedServices Names `json:",omitempty"`
	// the DNS aliases and container hostnames of services that were deployed by a user who is restricted to
	// certain stacks
	ScopedAliases Names `json:",omitempty"`
}

func newDirectory(stacks []string) Directory {
	d := Directory{Names: Names{}, Stacks: map[string]Names{}, ScopedServices: Names{}, ScopedAliases: Names{}}
	for _, stack := range stacks {
		d.Stacks[stack] = Names{}
	}
	return d
}

// all returns each of the directory's name maps.
func (d Directory) all() []Names {
	return slices.AppendSeq([]Names{d.Names, d.ScopedServices, d.ScopedAliases}, maps.Values(d.Stacks))
}

// add records the IP addresses of a DNS name in two maps: the map that the service's own stack uses for
// lookups, and the map that other stacks use (the parameter "others").
func (d Directory) add(e *api.Endpoint, others Names, name string, addrs ...netip.Addr) {
	if others != nil {
		others.add(name, addrs...)
	}
	// A canary that runs beside the current version of a service has no stack of its own. It must not be
	// grouped with the services that have no stack.
	if own := d.Stacks[e.Stack]; own != nil && (e.Stack != "" || e.Scope == nil) {
		own.add(name, addrs...)
	}
}

// ofService returns the name map in which other stacks look up a service's name and the names of its tasks.
func (d Directory) ofService(e *api.Endpoint) Names {
	if e.Scope == nil || strings.HasPrefix(lower(e.ServiceName), lower(e.Scope.Stack)+"_") {
		return d.Names
	}
	return d.ScopedServices
}

// ofAliases returns the name map in which other stacks look up a service's aliases and the hostnames of its
// containers.
func (d Directory) ofAliases(e *api.Endpoint) Names {
	if e.Scope == nil {
		return d.Names
	}
	return d.ScopedAliases
}

// override copies all names from other into d and replaces existing entries with the same name. Both
// directories must have the same stacks.
func (d Directory) override(other Directory) {
	maps.Copy(d.Names, other.Names)
	maps.Copy(d.ScopedServices, other.ScopedServices)
	maps.Copy(d.ScopedAliases, other.ScopedAliases)
	for stack, names := range other.Stacks {
		maps.Copy(d.Stacks[stack], names)
	}
}

// sort sorts the addresses of each name, and removes duplicates.
func (d Directory) sort() {
	for _, names := range d.all() {
		for name, addrs := range names {
			slices.SortFunc(addrs, netip.Addr.Compare)
			names[name] = slices.Compact(addrs)
		}
	}
}
