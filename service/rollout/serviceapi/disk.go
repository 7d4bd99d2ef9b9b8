package serviceapi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
)

// Disk returns the cluster's disk usage on the given nodes, or on all nodes if none is given.
func Disk(ctx context.Context, c *control.Control, nodeRefs []string) (api.ClusterDisk, error) {
	v := c.Visible()
	out := api.ClusterDisk{Nodes: []api.NodeDiskUsage{}, Services: []api.ServiceDisk{}}
	var ids []string
	for _, ref := range nodeRefs {
		n, err := control.FindNode(v, ref)
		if err != nil {
			return out, err
		}
		ids = append(ids, n.ID)
	}
	if len(nodeRefs) == 0 {
		for n := range v.Nodes.All() {
			ids = append(ids, n.ID)
		}
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	var answers map[string]api.NodeDiskUsage
	if c.Disks != nil {
		answers = c.Disks.NodeDisks(ctx, ids)
	}
	services := map[string]*api.ServiceDisk{}
	for _, id := range ids {
		a := answers[id]
		a.ID, a.Name = id, control.NodeName(v, id)
		if a.Disk == nil {
			a.Error = cmp.Or(a.Error, "no figures")
		} else {
			for _, s := range a.Disk.Services {
				if known, ok := v.Services.Get(s.ID); ok { // Include only services that the caller may see.
					addDisk(services, known.Spec.Name, s)
				}
			}
			own := *a.Disk
			own.Services = nil
			a.Disk = &own
		}
		out.Nodes = append(out.Nodes, a)
	}
	for _, s := range services {
		out.Services = append(out.Services, *s)
	}
	slices.SortFunc(out.Nodes, func(a, b api.NodeDiskUsage) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID))
	})
	slices.SortFunc(out.Services, func(a, b api.ServiceDisk) int { return strings.Compare(a.Name, b.Name) })
	return out, nil
}

// addDisk adds a service's disk usage on one node to the service's total.
func addDisk(all map[string]*api.ServiceDisk, name string, s api.ServiceDisk) {
	sum := all[s.ID]
	if sum == nil {
		sum = &api.ServiceDisk{ID: s.ID, Name: name}
		all[s.ID] = sum
	}
	sum.Containers += s.Containers
	sum.Images += s.Images
	sum.Layers += s.Layers
	sum.Volumes += s.Volumes
	sum.Logs += s.Logs
}
