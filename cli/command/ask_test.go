package command

import (
	"errors"
	"flag"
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

func TestQuestionWithoutATerminalIsRefused(t *testing.T) {
	cli := &CLI{In: strings.NewReader("y\n"), Out: io.Discard, Err: io.Discard}
	in := Input{Set: flags.Set{YesFlag()}}
	err := cli.AskOrWarn(t.Context(), in, []api.Question{{Text: "two writers"}, {Text: "no data"}})
	const want = "two writers\nno data\nNothing was changed. To continue anyway, repeat the command with --yes."
	if got := SuggestYes(in, err); got == nil || got.Error() != want {
		t.Errorf("got %v", got)
	}
	if got := SuggestYes(Input{}, err); got == nil || strings.Contains(got.Error(), "--yes") {
		t.Errorf("for a command without the flag: got %v", got)
	}
}

func TestConfirmedQuestionIsOneMarkedWarning(t *testing.T) {
	var out strings.Builder
	cli := &CLI{In: strings.NewReader(""), Out: io.Discard, Err: &out}
	set := flags.Set{YesFlag()}
	var parser flag.FlagSet
	if err := errors.Join(set[0].Apply(&parser), parser.Set("yes", "true")); err != nil {
		t.Fatal(err)
	}
	q := api.Question{Text: "two writers"}
	err := cli.AskOrWarn(t.Context(), Input{Set: set}, []api.Question{q, q})
	cli.Warn([]string{q.Text, "another warning"})
	if err != nil || out.String() != "Warning: two writers\nanother warning\n" {
		t.Errorf("got %q, %v", out.String(), err)
	}
}
