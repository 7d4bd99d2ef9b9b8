package store

import "github.com/shoal-cluster/shoal/cluster/api"

// ByLeasedVolume indexes the tasks that hold a lease by the names of their volumes with a home node.
const ByLeasedVolume = "leased-volume"

func leasedVolumes(t *api.Task) (names []string) {
	if !t.Leased {
		return nil
	}
	for _, v := range t.HomeVolumes() {
		names = append(names, v.Name)
	}
	return names
}
