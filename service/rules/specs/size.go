package specs

import (
	"encoding/json"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rangejson"
)

// MaxSize limits the Size of a service spec.
const MaxSize = 128 << 10

// Size returns the bytes that a spec, or an object with specs, takes in the store. A range of ports is one item.
func Size(value any) int {
	raw, _ := rangejson.Marshal(value) // Stored types can always be written as JSON.
	return len(raw)
}

// NeedsRanges reports whether only nodes that read ranges of ports can serve a spec.
func NeedsRanges(spec *swarm.ServiceSpec) bool {
	if len(api.PortsOf(spec)) == 0 {
		return false
	}
	raw, _ := json.Marshal(spec) // A spec has only strings, numbers and lists.
	return len(raw) > MaxSize || api.HostIPsOf(spec.Labels).HasRange()
}
