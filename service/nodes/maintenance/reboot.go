package maintenance

import (
	"context"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

func reboot(ctx context.Context, c *control.Control, request api.RebootRequest) (api.MaintenancePlan, error) {
	if request.All == (len(request.Nodes) > 0) {
		return api.MaintenancePlan{}, control.Invalid("either name the nodes to reboot, or use --all")
	}
	p, err := propose(ctx, c, api.MaintenanceReboot, request.Nodes, request.MaintenanceOptions)
	if err != nil {
		return api.MaintenancePlan{}, err
	}
	p.addReboots(request)
	predictor := orchestrator.NewEvacuation(p.view)
	for i, planned := range p.plan.Nodes {
		if n, ok := p.view.Nodes.Get(planned.NodeID); ok {
			p.plan.Nodes[i].Interruptions = p.evacuate(predictor, n).interruptions
		}
	}
	return p.start(ctx, c)
}

func (p *proposal) addReboots(request api.RebootRequest) {
	// No other node depends on the quorum of a single node.
	p.run.AllowManagerOutage = request.AllowManagerOutage || p.view.Nodes.Len() == 1
	for _, n := range p.candidates {
		switch {
		case request.IfRequired && p.hosts[n.ID].RebootUnknown != "":
			p.skip(n, "it is unknown whether a reboot is required: "+p.hosts[n.ID].RebootUnknown)
		case request.IfRequired && !p.hosts[n.ID].RebootRequired:
			p.skip(n, "no reboot is required")
		case n.Spec.Availability == swarm.NodeAvailabilityPause:
			p.refuse(n, "the node is paused, so its tasks could not start there again; make it active or drain it")
		case p.run.Unattended && (p.locksOnRestart(n.ID) || n.Spec.Availability == swarm.NodeAvailabilityDrain):
			// Nobody would unlock the manager, and somebody may be working on a drained node.
		default:
			p.add(n, api.PlannedNode{}, "")
		}
	}
}

// rebootInWindow starts a run for the nodes that require a reboot. There is at most one such run each time the window
// opens, so a host that always requires a reboot does not reboot in a loop.
func rebootInWindow(ctx context.Context, c *control.Control) error {
	cluster := c.View().Cluster()
	opened, isOpen := windowOpenSince(cluster, c.Now())
	last := cluster.Maintenance
	hasRun := last != nil && last.Unattended && !last.StartedAt.Before(opened)
	if !isOpen || hasRun || last.IsRunning() || last.NeedsAttention() {
		return nil
	}
	p, err := propose(ctx, c, api.MaintenanceReboot, nil, api.MaintenanceOptions{})
	if err != nil {
		return err
	}
	p.run.Unattended = true
	p.addReboots(api.RebootRequest{IfRequired: true})
	p.refusals = nil // A node that cannot reboot does not hold up the others.
	_, err = p.start(ctx, c)
	return err
}
