package lb

import (
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// maxSlots limits how many backend entries a port has in the kernel when entries are repeated to split
// traffic between a service and its canary.
const maxSlots = 400

// canaries returns the endpoints of canaries, keyed by the name of the original service.
func canaries(state *api.NodeState) map[string]*api.Endpoint {
	var out map[string]*api.Endpoint
	var stacks map[string]string
	for _, e := range state.Endpoints {
		if e.Canary == nil {
			continue
		}
		if e.Scope != nil {
			if stacks == nil {
				stacks = stacksByName(state)
			}
			if stack, ok := stacks[e.Canary.Of]; ok && !e.Scope.Owns(stack) {
				continue // The service with that name was created after the canary and belongs to another stack.
			}
		}
		if out == nil {
			out = map[string]*api.Endpoint{}
		}
		if was := out[e.Canary.Of]; was == nil || e.ServiceID < was.ServiceID {
			out[e.Canary.Of] = e
		}
	}
	return out
}

func stacksByName(state *api.NodeState) map[string]string {
	out := make(map[string]string, len(state.Endpoints))
	for _, e := range state.Endpoints {
		out[e.ServiceName] = e.Stack
	}
	return out
}

// weightedBackends returns the backends of a service and its canary, each repeated in proportion to its share of the
// traffic. The repetition is needed because the kernel chooses every entry with the same probability.
func weightedBackends(stable, canary []netip.Addr, percent int) []netip.Addr {
	switch {
	case len(canary) == 0 || percent <= 0 && len(stable) > 0:
		return stable
	case len(stable) == 0 || percent >= 100:
		return canary
	}
	a, b := len(canary)*(100-percent), len(stable)*percent
	if g := gcd(a, b); g > 0 {
		a, b = a/g, b/g
	}
	if total := a*len(stable) + b*len(canary); total > maxSlots {
		// Approximate the ratio to stay within the limit, but keep at least one entry for each task.
		a, b = max(1, a*maxSlots/total), max(1, b*maxSlots/total)
	}
	out := make([]netip.Addr, 0, a*len(stable)+b*len(canary))
	for range a {
		out = append(out, stable...)
	}
	for range b {
		out = append(out, canary...)
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}
