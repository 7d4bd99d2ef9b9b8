package planner

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// serviceCheck is a planned change to one service, which is sent to the cluster for validation in a dry run.
type serviceCheck struct {
	request api.PreviewRequest
	// movesFrom is the service's current mode if the change may move its tasks to other nodes; otherwise nil.
	movesFrom *swarm.ServiceMode
}

// dryRun asks the cluster to validate the planned service changes without applying them, and adds the
// cluster's responses to the deployment plan.
func (p *planner) dryRun(checks []serviceCheck) error {
	var requests []api.PreviewRequest
	for _, check := range checks {
		requests = append(requests, check.request)
	}
	previews, err := p.previews(requests)
	if err != nil {
		return err
	}
	for i, preview := range previews {
		request := checks[i].request
		name := request.Spec.Name
		if preview.Refused != "" {
			p.result.refuse(name, preview.Refused)
		}
		p.takeQuestions(&preview)
		// A rollback removes a service and creates it again if its mode differs, so a name can have two changes.
		described := slices.IndexFunc(p.result.Changes, func(c api.PlannedChange) bool {
			return c.Kind == string(api.KindService) && c.Name == name && (c.Action == Remove) == request.Remove
		})
		addPreview(&p.result.Changes[described], checks[i], preview)
	}
	p.refuseLostRoutes()
	p.showRefusals()
	return nil
}

// addPreview adds the result of the cluster's dry run to a planned change. It corrects the planned action,
// such as replacing tasks, if the dry run shows a different effect.
func addPreview(c *api.PlannedChange, check serviceCheck, preview api.Preview) {
	switch {
	case preview.Refused != "":
	case c.Action == Remove && len(preview.Volumes) == 0:
		return
	case c.Action == Unchanged:
		return // Only a secret or config of the service changes, and this plan is not shown.
	}
	c.Preview = &preview
	if check.movesFrom != nil && c.Action == InPlace && moves(*check.movesFrom, check.request.Spec.Mode, preview) {
		c.Action = Replace
	}
	if c.Action == Create || c.Action == Replace {
		c.Notes = append(c.Notes, taskNotes(&check.request.Spec)...)
	}
	if preview.Starts != "" && c.Action == Replace {
		c.Action = InPlace // The service's running tasks are not affected.
	}
}

// moves reports whether an update replaces tasks because they can no longer stay on their nodes. Tasks that
// are only added by scaling do not count.
func moves(had, want swarm.ServiceMode, p api.Preview) bool {
	if had.Replicated == nil || want.Replicated == nil {
		return len(p.Nodes) > 0
	}
	return p.Kept < min(api.Replicas(had), api.Replicas(want))
}

// previews asks the cluster for a dry run of service changes. The dry run assumes that the stack's networks,
// secrets and configs have already been created.
func (p *planner) previews(wishes []api.PreviewRequest) ([]api.Preview, error) {
	if len(wishes) == 0 {
		return nil, nil
	}
	wishes[0].New = &p.created
	if err := tooMany(len(wishes)); err != nil {
		return nil, err
	}
	return p.checks.DryRun(wishes)
}

// taskNotes lists what nodes add to the new tasks of a service: variables from secrets, and lifecycle hooks.
func taskNotes(spec *swarm.ServiceSpec) []string {
	listed, _ := api.SecretVariablesOf(spec)
	return append(api.DescribeVariables(listed), api.DescribeHooks(spec.Labels)...)
}
