package planner

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/rules/masking"
)

// HideValues redacts from the differences of a plan the values that the running services have got from env files and
// variables. These values may come from another checkout, so the client does not know that they are private.
func (p *Plan) HideValues(private []secret.Value) {
	var secrets redact.Redactor
	secrets.AddPublic(p.Stack.Name)
	secrets.Add(private...)
	EditDifferences(p.Changes, func(d api.Difference) api.Difference { return d.Edited(secrets.Text) })
}

// maskedPlanNote is the note in the plan of a role that may not deploy.
const maskedPlanNote = "your role may not see the deployed values of environments, commands, labels and configs, " +
	"so this plan does not show whether they change"

// withoutMasks returns the spec of a running service as a plan compares it. A role that may not deploy gets masks, which
// would otherwise all count as changes.
func (p *planner) withoutMasks(running swarm.ServiceSpec) swarm.ServiceSpec {
	i := slices.IndexFunc(p.stack.Services, func(s compose.Service) bool { return s.Spec.Name == running.Name })
	if i < 0 || !masking.IsInSpec(&running) {
		return running
	}
	if !slices.Contains(p.result.Notes, maskedPlanNote) {
		p.result.Notes = append(p.result.Notes, maskedPlanNote)
	}
	return masking.AssumeUnchanged(running, p.stack.Services[i].Spec)
}

// HideOldVariable hides the values of an environment variable that a plan changes or removes.
func HideOldVariable(d api.Difference) api.Difference {
	if !d.IsVariable() || d.Old == "" {
		return d
	}
	return d.Edited(func(string) string { return secret.Placeholder })
}

// EditDifferences replaces each difference of the changes.
func EditDifferences(changes []api.PlannedChange, edit func(api.Difference) api.Difference) {
	for _, c := range changes {
		for _, list := range [][]api.Difference{c.Differences, c.Fields} {
			for i, d := range list {
				list[i] = edit(d)
			}
		}
	}
}
