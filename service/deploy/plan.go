package deploy

import (
	"slices"

	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// Plan is what deploying a stack would do, as the leader has planned it. Index identifies the cluster's state that it is
// based on. Only the exported fields are part of the plan's JSON. To apply exactly this plan, call Deploy with Options.IfIndex.
type Plan struct {
	Stack   string
	Index   uint64
	Changes []Change
	// Questions are asked before the first operation; see Deployer.Ask.
	Questions []api.Question `json:",omitempty"`
	// Notes say which values of the stack come from the cluster, and which variables its env files change.
	Notes []string `json:",omitempty"`

	steps []api.PlannedStep
	// existing, orphans and warnings are as in api.DeploymentPlan.
	existing, orphans, warnings []string
	refused                     error
	// input is what the client has told the leader besides the stack.
	input planner.ClientInput
	// bridges lists the external networks that the deployment replaces by overlay networks before it plans again.
	bridges []network.Summary
	// release is the number of the stack release that a rollback restores. It is 0 for an ordinary deployment.
	release uint64
	// point is the restore point whose data a rollback restores, if any.
	point api.PointStatus
}

// planOf converts the leader's plan. release is as in Plan.
func planOf(stack *compose.Stack, release uint64, made api.DeploymentPlan) *Plan {
	plan := &Plan{
		Stack:     stack.Name,
		Index:     made.Index,
		Questions: made.Questions,
		Notes:     made.Notes,
		steps:     made.Steps,
		existing:  made.Existing,
		orphans:   made.Orphans,
		warnings:  made.Warnings,
		refused:   planner.Refusal(stack, release, &made),
		release:   release,
	}
	for _, c := range made.Changes {
		plan.Changes = append(plan.Changes, changeOf(c))
	}
	return plan
}

// Refused returns the reasons why the cluster would refuse services of the plan, or nil. Deploy rejects such a plan.
func (p *Plan) Refused() error { return p.refused }

// Steps returns the steps of the plan, in order.
func (p *Plan) Steps() []api.PlannedStep { return slices.Clone(p.steps) }

// warnAbout adds a warning about a service to both a deployment and its dry run.
func (p *Plan) warnAbout(service, text string) {
	p.warnings = append(p.warnings, "service "+service+": "+text)
	for i, c := range p.Changes {
		if c.Kind == string(api.KindService) && c.Name == service {
			p.Changes[i].Notes = append(c.Notes, text)
		}
	}
}

func changeOf(c api.PlannedChange) Change {
	return Change{
		Kind:            c.Kind,
		Name:            c.Name,
		Action:          c.Action,
		Differences:     c.Differences,
		Notes:           c.Notes,
		Preview:         c.Preview,
		fileDifferences: c.FileDifferences,
		leftover:        c.IsLeftover,
	}
}

// IsLeftover reports whether a change is about a service that is not in the Compose file, and that the deployment keeps.
func (c Change) IsLeftover() bool { return c.leftover }

// Change describes what a deployment would do to one service, network, secret or config.
type Change struct {
	Kind, Name, Action string
	Differences        []string     `json:",omitempty"`
	Notes              []string     `json:",omitempty"`
	Preview            *api.Preview `json:",omitempty"`

	fileDifferences []string
	leftover        bool
}

// FileDifferences returns the differences with the field names of a stack file. Differences has the names of the API.
func (c Change) FileDifferences() []string { return c.fileDifferences }

// Release returns the number of the release that a rollback restores, or 0 for a deployment.
func (p *Plan) Release() uint64 { return p.release }

// Empty reports whether the cluster already matches the stack.
func (p *Plan) Empty() bool {
	return !slices.ContainsFunc(p.Changes, func(c Change) bool { return c.Action != planner.Unchanged })
}

// Unplaceable reports whether the deployment plan would create tasks that cannot be scheduled on any node.
func (p *Plan) Unplaceable() bool {
	return slices.ContainsFunc(p.Changes, func(c Change) bool { return c.Preview != nil && c.Preview.Waiting > 0 })
}

// Redact hides decrypted secret values in the differences and notes that a deployment plan shows.
func (p *Plan) Redact(secrets *redact.Redactor) {
	redactQuestions(p.Questions, secrets)
	for _, c := range p.Changes {
		lists := [][]string{c.Differences, c.fileDifferences, c.Notes}
		if v := c.Preview; v != nil {
			redactQuestions(v.Questions, secrets)
			redactNotes(v.CodedWarnings, secrets)
			lists = append(lists, v.Volumes, v.Warnings)
			for _, text := range []*string{&v.Refused, &v.Why, &v.StopsFirst, &v.Starts} {
				*text = secrets.Text(*text)
			}
		}
		for _, list := range lists {
			for i, text := range list {
				list[i] = secrets.Text(text)
			}
		}
	}
}

func redactQuestions(questions []api.Question, secrets *redact.Redactor) {
	for i, q := range questions {
		questions[i].Subject = secrets.Text(q.Subject)
		questions[i].Text = secrets.Text(q.Text)
	}
}

func redactNotes(notes []api.Note, secrets *redact.Redactor) {
	for i := range notes {
		for _, text := range []*string{&notes[i].Text, &notes[i].Name, &notes[i].Label, &notes[i].Path} {
			*text = secrets.Text(*text)
		}
	}
}
