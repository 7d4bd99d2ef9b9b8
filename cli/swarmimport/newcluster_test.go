package swarmimport

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestConfirmWritersAnswersOnlyAboutWriters(t *testing.T) {
	send := func(questions ...api.Question) error {
		return confirmWriters(func(answered ...string) error { return api.RefuseUnanswered(api.Answered(answered).Open(questions)...) })
	}
	uploads := api.Question{Kind: api.QuestionSecondWriter, Subject: "web uploads"}
	cache := api.Question{Kind: api.QuestionSecondWriter, Subject: "web cache"}
	if err := send(uploads, cache); err != nil {
		t.Errorf("two shared volumes: %v", err)
	}
	other := api.Question{Kind: api.QuestionReplaceData, Subject: "web:/data"}
	if err := send(uploads, other); api.ReasonOf(err).Name != other.ID() {
		t.Errorf("got %v, want the refusal of %q", err, other.ID())
	}
}
