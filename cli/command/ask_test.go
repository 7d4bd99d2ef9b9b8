package command

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"shoal/cluster/api"
	"shoal/service/deploy"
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
