package console

import (
	"context"
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// ask answers a question of the deployment with the checkboxes of the plan that the user has submitted.
func (d *draft) ask(_ context.Context, q api.Question) (api.Answer, error) {
	q.Subject, q.Text = d.masked.Text(q.Subject), d.masked.Text(q.Text) // The page has shown the question this way.
	if slices.Contains(d.confirmed, q.ID()) {
		return api.AnswerYes, nil
	}
	return "", fmt.Errorf("nothing was changed, because this warning of the plan was not confirmed: %s", q.Text)
}
