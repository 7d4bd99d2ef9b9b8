package command

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy"
)

func TestAsk(t *testing.T) {
	choices := []api.Choice{{Answer: api.AnswerCopy}, {Answer: api.AnswerSkip}}
	for _, c := range []struct {
		choices []api.Choice
		typed   string
		want    api.Answer
	}{
		{nil, "Y\n", api.AnswerYes},
		{nil, "\n", ""},
		{nil, "no\n", ""},
		{nil, "perhaps", ""},
		{choices, "c\n", api.AnswerCopy},
		{choices, "cancel\n", ""},
		{choices, "y\nskip\n", api.AnswerSkip},
	} {
		got, err := ask(iotest.OneByteReader(strings.NewReader(c.typed)), io.Discard, api.Question{Choices: c.choices})
		if got != c.want || errors.Is(err, deploy.ErrDeclined) != (c.want == "") {
			t.Errorf("%q: got %q, %v", c.typed, got, err)
		}
	}
}

func TestQuestionWithoutATerminalIsOneMarkedWarning(t *testing.T) {
	var out strings.Builder
	cli := &CLI{In: strings.NewReader(""), Out: io.Discard, Err: &out}
	q := api.Question{Text: "two writers"}
	err := cli.AskOrWarn(t.Context(), Input{Set: flags.Set{YesFlag()}}, []api.Question{q, q})
	cli.Warn([]string{q.Text, "another warning"})
	if err != nil || out.String() != "Warning: two writers\nanother warning\n" {
		t.Errorf("got %q, %v", out.String(), err)
	}
}
