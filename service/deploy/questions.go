package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// ErrDeclined is the error with which Deployer.Ask cancels a change.
var ErrDeclined = errors.New("canceled: nothing was changed")

// Confirm asks questions that have no choices. It returns an error if the user cancels, or cannot be asked.
func (d Deployer) Confirm(ctx context.Context, questions ...api.Question) error {
	if d.Ask == nil && !d.Yes {
		return api.RefuseUnanswered(questions...) // One error names all causes.
	}
	for _, q := range questions {
		if _, err := d.askOrWarn(ctx, q); err != nil {
			return err
		}
	}
	return nil
}

// askOrWarn returns the user's answer, which is empty with Yes.
func (d Deployer) askOrWarn(ctx context.Context, q api.Question) (api.Answer, error) {
	switch {
	case d.Ask == nil && d.Yes:
		d.warn(q.Text)
		return "", nil
	case d.Ask == nil:
		return "", api.RefuseUnanswered(q)
	}
	answer, err := d.Ask(ctx, q)
	isOffered := slices.ContainsFunc(q.Choices, func(c api.Choice) bool { return c.Answer == answer })
	isConfirmed := len(q.Choices) == 0 && answer == api.AnswerYes
	if err == nil && !isOffered && !isConfirmed {
		return "", fmt.Errorf("invalid answer %q to the question %q", answer, q.ID())
	}
	return answer, err
}

// confirmPlan asks the questions of a plan. A deployment may plan twice, but asks each question once.
func (d *deployment) confirmPlan(ctx context.Context, plan *Plan) error {
	open := d.answered.Open(plan.Questions)
	if err := d.Confirm(ctx, open...); err != nil {
		return err
	}
	d.answered = d.answered.With(open...)
	return nil
}

// askingBuilder returns a builder that asks the questions of the plan before its first build, so that the user need not
// watch the build. Questions that depend on the new images still come afterwards.
func (d *deployment) askingBuilder() *imageBuilder {
	builder := d.builder()
	if d.Ask != nil {
		builder.beforeBuilding = d.askAhead
	}
	return builder
}

// askAhead plans a copy of the stack with placeholders for the images that do not exist yet, and asks its questions.
func (d *deployment) askAhead(ctx context.Context, builds []*imageBuild) error {
	ahead, err := planner.CloneStack(d.stack)
	if err != nil {
		return err
	}
	for _, group := range buildGroups(builds) {
		image := api.BuildRepository(d.stack.Name, serviceToBuild(group).spec.Name) + planner.PlannedTag
		for _, b := range group {
			i := slices.IndexFunc(ahead.Services, func(s compose.Service) bool { return s.Spec.Name == b.spec.Name })
			if i >= 0 && b.spec.Labels[api.BuildInputsLabel] == "" {
				planned := *b
				planned.spec = &ahead.Services[i].Spec
				planned.use(image, b.recipe, nil)
			}
		}
	}
	plan, err := d.plan(ctx, ahead)
	if err != nil || plan.Refused() != nil {
		return nil // The placeholders may be the cause. If not, the real plan has the same error.
	}
	return d.confirmPlan(ctx, plan)
}
