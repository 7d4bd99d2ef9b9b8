package console

import (
	"context"
	"errors"
	"fmt"
	"html/template"
	"net/url"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func maintenanceArea() area {
	return area{
		pages: map[string]page{
			"/maintenance": {template: "maintenance", title: "Upgrades and reboots", section: "nodes", load: maintenanceStatus},
		},
		functions: template.FuncMap{"stepCondition": stepCondition, "finishedSteps": finishedSteps},
		actions: map[string]action{
			"reboot": {
				needs: needsAdmin, label: "Reboot", command: "node reboot {node}", run: rebootNode, style: danger, next: "maintenance",
				title: "Reboot {node}?", ask: "The node is drained, rebooted and activated again.", plan: planReboot,
			},
			"cancel-maintenance": {
				needs: needsAdmin, label: "Stop the run", command: "swarm maintenance --cancel", run: cancelMaintenance, style: danger,
				ask: "The nodes that are restarting finish. The remaining nodes stay as they are.",
			},
			"dismiss-maintenance": {needs: needsAdmin, label: "Dismiss", command: "swarm maintenance --cancel", run: dismissMaintenance},
		},
	}
}

func maintenanceStatus(v *visit) (any, error) {
	return v.cluster.Maintenance(v.Context())
}

// currentMaintenance returns the run that is in progress or has failed, or nil.
func (v *visit) currentMaintenance() *api.Maintenance {
	status, err := v.cluster.Maintenance(v.Context())
	if err == nil && (status.Run.IsRunning() || status.Run.NeedsAttention()) {
		return status.Run
	}
	return nil
}

func stepCondition(step api.MaintenanceStep) api.Condition {
	switch {
	case step.IsActive():
		return api.Updating
	case step.Phase == api.StepDone:
		return api.Healthy
	case step.Phase == api.StepFailed:
		return api.Failing
	}
	return api.Stopped
}

func finishedSteps(steps []api.MaintenanceStep) (n int) {
	for _, step := range steps {
		if step.Phase == api.StepDone || step.Phase == api.StepSkipped {
			n++
		}
	}
	return n
}

func rebootRequest(form url.Values) api.RebootRequest {
	return api.RebootRequest{Nodes: []string{form.Get("node")}}
}

func planReboot(v *visit, c *confirmation) error {
	request := rebootRequest(c.Fields)
	request.DryRun = true
	plan, err := v.cluster.RebootNodes(v.Context(), request)
	c.Warnings = plan.Warnings
	c.Unchanged = len(plan.Nodes) == 0
	for _, skipped := range plan.Skipped {
		c.Warnings = append(c.Warnings, skipped.Node+" is skipped: "+skipped.Reason)
	}
	for _, n := range plan.Nodes {
		for _, i := range n.Interruptions {
			effect := "is unavailable"
			if i.Remaining > 0 {
				effect = "has only " + plural(i.Remaining, "task", "tasks")
			}
			c.Effects = append(c.Effects, fmt.Sprintf("Service %s %s during the reboot: %s", i.Service, effect, i.Reason))
		}
	}
	return err
}

func rebootNode(ctx context.Context, o *operation) error {
	_, err := o.Cluster.RebootNodes(ctx, rebootRequest(o.form))
	return o.report(o.node(), err)
}

func cancelMaintenance(ctx context.Context, o *operation) error {
	return o.Cluster.CancelMaintenance(ctx)
}

// dismissMaintenance acknowledges a run that has failed. The same request cancels a running one, which a button on an
// outdated page must not do.
func dismissMaintenance(ctx context.Context, o *operation) error {
	status, err := o.Cluster.Maintenance(ctx)
	if err != nil {
		return err
	}
	if status.Run != nil && status.Run.IsRunning() {
		return errors.New("another upgrade or reboot has started: reload the page")
	}
	return cancelMaintenance(ctx, o)
}
