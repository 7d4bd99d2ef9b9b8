package deploy

import (
	"slices"

	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// Plan is the leader's plan for a stack, with the questions and warnings that only the client knows. To apply exactly this
// plan, call Deploy with its Index as Options.IfIndex.
type Plan struct {
	api.DeploymentPlan
	Stack string

	refused error
	volumes []api.VolumeSpec
	// input is what the client has told the leader besides the stack.
	input planner.ClientInput
	// bridges lists the external networks that the deployment replaces by overlay networks before it plans again.
	bridges []network.Summary
	// release is the number of the stack release that a rollback restores. It is 0 for an ordinary deployment.
	release uint64
	// point is the restore point whose data a rollback restores, if any.
	point api.PointStatus
}

// planOf wraps the leader's plan. release is as in Plan.
func planOf(stack *compose.Stack, release uint64, made api.DeploymentPlan) *Plan {
	refused := planner.Refusal(stack, release, &made)
	return &Plan{DeploymentPlan: made, Stack: stack.Name, refused: refused, volumes: stack.Volumes, release: release}
}

// Refused returns the reasons why the cluster would refuse services of the plan, or nil. Deploy rejects such a plan.
func (p *Plan) Refused() error { return p.refused }

// addNote adds a note to the change of a service.
func (p *Plan) addNote(service, text string) {
	for i, c := range p.Changes {
		if c.Kind == string(api.KindService) && c.Name == service {
			p.Changes[i].Notes = append(c.Notes, text)
		}
	}
}

// addQuestions adds the questions that the plan does not have yet.
func (p *Plan) addQuestions(questions ...api.Question) {
	p.Questions = planner.AddQuestions(p.Questions, questions...)
}

// Release returns the number of the release that a rollback restores, or 0 for a deployment.
func (p *Plan) Release() uint64 { return p.release }

// Empty reports whether the cluster already matches the stack.
func (p *Plan) Empty() bool {
	return !slices.ContainsFunc(p.Changes, func(c api.PlannedChange) bool { return c.Action != planner.Unchanged })
}

// Unplaceable reports whether the deployment plan would create tasks that cannot be scheduled on any node.
func (p *Plan) Unplaceable() bool {
	return slices.ContainsFunc(p.Changes, func(c api.PlannedChange) bool { return c.Preview != nil && c.Preview.Waiting > 0 })
}

// Redact hides decrypted secret values in the differences and notes that a deployment plan shows.
func (p *Plan) Redact(secrets *redact.Redactor) {
	redactQuestions(p.Questions, secrets)
	planner.EditDifferences(p.Changes, func(d api.Difference) api.Difference {
		d.Field = secrets.Text(d.Field)
		return d.Edited(secrets.Text)
	})
	for _, c := range p.Changes {
		lists := [][]string{c.Notes}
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
