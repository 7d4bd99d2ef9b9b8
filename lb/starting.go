package lb

import (
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// startedTasks returns the IP addresses, on one network, of the service's tasks that run but are not ready yet.
func (n entry) startedTasks(e *api.Endpoint, network string) (out []netip.Addr) {
	for _, t := range e.Starting {
		if a := n.addr(&api.Backend{NodeID: t.NodeID, Networks: t.Networks}, network); t.Started && a.IsValid() {
			out = append(out, a)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}
