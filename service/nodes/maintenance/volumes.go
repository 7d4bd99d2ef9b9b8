package maintenance

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// Package volumes moves the highly available volumes away from a node with api.Node.Rebooting. A run only waits for that.

// leavingVolumes returns the groups of volumes that move away from a node before it reboots. A group that no other node
// can take stays, like any other volume.
func (f facts) leavingVolumes(nodeID string) (groups []volumes.Group) {
	var survey *volumes.Survey
	for vol := range f.view.Volumes.All() {
		isMoving := vol.Operation != nil && vol.Operation.Kind == api.OperationMove && vol.Operation.From == nodeID
		if !api.IsHA(vol.Labels) || vol.Home != nodeID && !isMoving {
			continue
		}
		if survey == nil {
			survey = volumes.NewSurvey(f.view)
		}
		g := volumes.GroupOf(survey.Volume(vol.Name))
		if to, _ := survey.Placer.EvacuationTarget(g); isMoving || to != "" && g.MovesAutomatically() {
			groups = append(groups, g)
		}
	}
	return groups
}

// leavingVolumeOf returns the name of a volume in the groups that a main service or its sidecars use, or "".
func (f facts) leavingVolumeOf(groups []volumes.Group, main *api.Service) string {
	for _, u := range slices.Concat(groups...) {
		if slices.ContainsFunc(u.Users, func(s *api.Service) bool { return f.view.MainOf(s).ID == main.ID }) {
			return u.Name
		}
	}
	return ""
}

// awaitsVolumes reports whether a highly available volume has yet to leave the node. It fails the step if a move has failed,
// or no node has room.
func (p *planner) awaitsVolumes(step *api.MaintenanceStep) bool {
	var problem string
	for _, g := range p.leavingVolumes(step.NodeID) {
		if why := g[0].Stranded; why != "" {
			p.fail(step, "volume "+g[0].Name+" could not move to another node, and stays here: "+why)
			return true
		}
		problem = "volume " + g[0].Name + " has not moved yet"
	}
	return p.waitsFor(step, problem)
}
