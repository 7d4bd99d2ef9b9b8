package serviceapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// groupNotes explains the part that a service has in its group of sidecars.
func groupNotes(v *store.View, s *api.Service) (notes []string) {
	switch what := api.DescribeSidecar(s.Spec.Labels); {
	case what == "":
	case v.OwnerOf(s) == nil:
		notes = append(notes, what+": no task runs, because that service does not exist")
	default:
		notes = append(notes, fmt.Sprintf("%s: its tasks are placed and scaled with those of %s", what, v.MainOf(s).Spec.Name))
	}
	var names []string
	for _, sidecar := range v.AllSidecarsOf(s) {
		names = append(names, sidecar.Spec.Name)
	}
	if len(names) > 0 {
		slices.Sort(names)
		notes = append(notes, "sidecars beside each task: "+strings.Join(names, ", "))
	}
	members := v.GroupOf(s)
	for _, after := range api.StartsAfter(s.Spec.Labels) {
		if !slices.ContainsFunc(members, func(m *api.Service) bool { return m.Spec.Name == after.Service }) {
			notes = append(notes, fmt.Sprintf("label %s: %s is not in the group, and is ignored", api.SidecarAfterLabel, after))
		}
	}
	return notes
}

// sidecarWait says which sidecar keeps a running task from being ready. It returns "" if there is none.
func sidecarWait(t *api.Task) string {
	switch {
	case !t.WaitsForSidecar() || t.Unhealthy:
		return ""
	case t.Status.State != swarm.TaskStateRunning || t.DesiredState != swarm.TaskStateRunning:
		return ""
	case t.Group.NoTraffic:
		return "no traffic until sidecar " + t.Group.WaitsFor + " is ready"
	}
	return "sidecar " + t.Group.WaitsFor + " is not ready"
}
