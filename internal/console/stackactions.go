package console

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

// invalidField returns the error for a form field whose value breaks a rule.
func invalidField(field, value, rule string) error {
	return errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf("invalid %s %q: %s", field, value, rule))
}

func wholeNumber(form url.Values, field string) (uint64, error) {
	n, err := strconv.ParseUint(form.Get(field), 10, 64)
	if err != nil {
		return 0, invalidField(field, form.Get(field), "must be a whole number, 0 or more")
	}
	return n, nil
}

// planStackRollback shows the plan of a rollback. Release 0 stands for the last release that worked.
func planStackRollback(v *visit, c *confirmation) error { return planRollback(v, c, false) }

func planDataRollback(v *visit, c *confirmation) error { return planRollback(v, c, true) }

func planRollback(v *visit, c *confirmation, withData bool) error {
	stack := c.Fields.Get("stack")
	to, err := wholeNumber(c.Fields, "release")
	if err != nil {
		return err
	}
	plan, err := deploy.Deployer{Cluster: v.cluster}.PlanRollback(v.Context(), stack, to, deploy.Options{WithData: withData})
	if err != nil {
		return err
	}
	if err := plan.Refused(); err != nil {
		return err
	}
	c.Title = fmt.Sprintf("Roll back %s to release %d?", stack, plan.Release())
	c.Command = fmt.Sprintf("shoal stack rollback --to %d %s", plan.Release(), shellWord(stack))
	c.Fields.Set("release", strconv.FormatUint(plan.Release(), 10))
	c.Fields.Set("index", strconv.FormatUint(plan.Index, 10))
	c.addChanges(plan.Changes...)
	for _, q := range plan.Questions {
		if q.Kind == api.QuestionUndoWrites {
			c.Title = fmt.Sprintf("Roll back %s and its data to release %d?", stack, plan.Release())
			c.Command = fmt.Sprintf("shoal stack rollback --with-data --to %d %s", plan.Release(), shellWord(stack))
			c.Fields.Set("point", q.Subject)
			c.Warnings = append(c.Warnings, strings.ToUpper(q.Text[:1])+q.Text[1:]+".")
			c.Unchanged = false
		}
	}
	releases, err := v.cluster.Releases(v.Context(), stack)
	if err != nil {
		return err
	}
	for _, r := range releases {
		if r.Number == plan.Release() && !r.Worked() {
			c.Warnings = append(c.Warnings, fmt.Sprintf("Release %d did not succeed. Its result was: %s.", r.Number, r.Result))
		}
	}
	return c.warnOfGit(v, stack)
}

// rollBackStack starts the rollback that the user has confirmed, unless the stack has changed since.
func rollBackStack(ctx context.Context, o *operation) error { return startRollback(ctx, o, false) }

func rollBackData(ctx context.Context, o *operation) error { return startRollback(ctx, o, true) }

func startRollback(ctx context.Context, o *operation, withData bool) error {
	stack := o.form.Get("stack")
	to, err := wholeNumber(o.form, "release")
	if err != nil {
		return err
	}
	index, err := wholeNumber(o.form, "index")
	if err != nil {
		return err
	}
	options := deploy.Options{IfIndex: &index, Timeout: deployTimeout, NoGitWarning: true, WithData: withData, OnlySubmit: true}
	deployer := deploy.Deployer{Cluster: o.Cluster} // The confirmation has shown the warnings.
	deployer.Ask = confirmsPoint(o.form.Get("point"))
	return o.report("The rollback has started.", deployer.Rollback(ctx, stack, to, options))
}

// confirmsPoint answers the questions of a rollback whose restore point the user has confirmed.
func confirmsPoint(id string) func(context.Context, api.Question) (api.Answer, error) {
	return func(_ context.Context, q api.Question) (api.Answer, error) {
		if q.Kind == api.QuestionUndoWrites && q.Subject != id {
			return "", errdefs.ErrConflict.WithMessage("nothing was changed, because the release has another restore point now: start again")
		}
		return api.AnswerYes, nil
	}
}

func planStackRemoval(v *visit, c *confirmation) error {
	stack := c.Fields.Get("stack")
	services, listErr := v.conn.ServiceList(v.Context(), swarm.ServiceListOptions{Filters: observe.StackFilter(stack)})
	previews, previewErr := v.cluster.StackPreviews(v.Context())
	git, gitErr := v.gitStatus(stack)
	if err := errors.Join(listErr, previewErr, gitErr); err != nil {
		return err
	}
	for _, s := range services {
		c.Effects = append(c.Effects, s.Spec.Name+" stops and is removed.")
	}
	slices.Sort(c.Effects)
	if git != nil {
		c.Effects = append(c.Effects, "New commits are no longer deployed.")
	}
	if slices.ContainsFunc(previews, func(p api.StackPreview) bool { return p.Stack == stack }) {
		c.Warnings = append(c.Warnings, "This stack is a preview environment, so its volumes are deleted too.")
	} else {
		c.Effects = append(c.Effects, "Volumes are kept.")
	}
	return nil
}

func removeStack(ctx context.Context, o *operation) error {
	deployer := deploy.Deployer{Cluster: o.Cluster, OnEvent: func(e events.Event) { o.print(e.String()) }}
	return deployer.Remove(ctx, o.form.Get("stack"), deploy.Removal{})
}
