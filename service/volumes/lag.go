package volumes

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const lagFeature = "replication-lags="

// LagFeature returns the feature with which a node says why its kernel or file system slows continuous replication down.
func LagFeature(why string) api.Feature { return api.Feature(lagFeature + why) }

// LagWarnings names the possible home nodes of a highly available group on which its replication can fall behind.
func (nv NodeView) LagWarnings(g Group) (out []string) {
	suitable := nv.suitable(g)
	nodes := map[string][]string{} // by reason
	for n := range nv.view.Only(nil).Nodes.All() {
		for _, f := range n.Features {
			if why, ok := strings.CutPrefix(string(f), lagFeature); ok && !n.HasLeft() && suitable(n) {
				nodes[why] = append(nodes[why], nv.Name(n.ID))
			}
		}
	}
	const maxNames = 3
	for _, why := range slices.Sorted(maps.Keys(nodes)) {
		names := nodes[why]
		slices.Sort(names)
		list := strings.Join(names[:min(len(names), maxNames)], ", ")
		if len(names) > maxNames {
			list += fmt.Sprintf(" and %d more", len(names)-maxNames)
		}
		out = append(out, fmt.Sprintf("%s can lag by minutes on %s, where %s", api.HALabel, list, why))
	}
	return out
}
