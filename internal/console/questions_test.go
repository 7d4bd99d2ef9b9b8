package console

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/deploy"
)

func TestQuestionAboutAMaskedValue(t *testing.T) {
	var d draft
	d.masked.Add(secret.New("postgres"))
	q := api.Question{Kind: api.QuestionLostName, Subject: "postgres", Text: "the hostname postgres stops working"}
	if _, err := d.ask(t.Context(), q); err == nil || strings.Contains(err.Error(), "postgres") {
		t.Errorf("without a confirmation, the error is %v", err)
	}
	shown := deploy.Plan{DeploymentPlan: api.DeploymentPlan{Questions: []api.Question{q}}}
	shown.Redact(&d.masked)
	d.confirmed = []string{shown.Questions[0].ID()}
	if answer, err := d.ask(t.Context(), q); answer != api.AnswerYes {
		t.Errorf("the checkbox %q does not confirm the question: %v", d.confirmed, err)
	}
}
