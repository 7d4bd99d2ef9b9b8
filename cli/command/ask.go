package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

// YesFlag returns --yes, which every command that calls Asker needs.
func YesFlag() *flags.Flag {
	return flags.Bool("yes", "y", "Confirm risky changes, such as a start without data, which are otherwise refused without a terminal")
}

// Asker returns the value for deploy.Deployer.Ask. It is nil with --yes, and if no user would see a question: a script
// that captures the output may still have a terminal as its input.
func (c *CLI) Asker(in Input) func(context.Context, api.Question) (api.Answer, error) {
	outputs := []io.Writer{c.Err, c.Out}
	terminal := slices.IndexFunc(outputs, IsTerminal)
	if in.Bool("yes") || !c.AtTerminal() || terminal < 0 {
		return nil
	}
	return func(ctx context.Context, q api.Question) (api.Answer, error) {
		timeout := answerTimeout(in)
		if timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		answer, err := Interruptible(ctx, func() (api.Answer, error) { return ask(c.In, outputs[terminal], q) })
		if errors.Is(err, context.DeadlineExceeded) {
			const text = "\nthe question was not answered within %s, so nothing was changed: add --yes to continue without questions"
			return "", ExitError{Code: ExitTimedOut, Msg: fmt.Sprintf(text, timeout)}
		}
		if ctx.Err() != nil {
			return "", deploy.ErrDeclined
		}
		return answer, err
	}
}

// answerTimeout returns how long a command may wait for an answer, or 0 for no limit.
func answerTimeout(in Input) time.Duration {
	for _, name := range []string{"wait-timeout", "timeout"} {
		if timeout, isDuration := flags.Get[any](in.Set, name).(time.Duration); isDuration && in.Changed(name) {
			return timeout
		}
	}
	return 0
}

// AskOrWarn asks the user each question once. With --yes, it prints the question as a marked warning. It returns an error if
// the user cancels, or cannot be asked.
func (c *CLI) AskOrWarn(ctx context.Context, in Input, questions []api.Question) error {
	return c.confirmOnce(ctx, deploy.Deployer{Ask: c.Asker(in), Yes: in.Bool("yes")}, questions)
}

// Confirmer returns the value for manage.Client.Confirm.
func (c *CLI) Confirmer(in Input) func(context.Context, []api.Question) error {
	return func(ctx context.Context, questions []api.Question) error { return c.AskOrWarn(ctx, in, questions) }
}

// WarnOnce is AskOrWarn for a command that changes nothing, and so asks nothing.
func (c *CLI) WarnOnce(ctx context.Context, questions []api.Question) error {
	return c.confirmOnce(ctx, deploy.Deployer{Yes: true}, questions)
}

func (c *CLI) confirmOnce(ctx context.Context, confirmer deploy.Deployer, questions []api.Question) error {
	confirmer.OnEvent = func(e events.Event) { c.Warnf("%s", e) }
	var open []api.Question
	shown := slices.Clone(c.confirmed)
	for _, q := range questions {
		if !slices.Contains(shown, q.Text) {
			open = append(open, q)
			shown = append(shown, q.Text)
		}
	}
	if err := confirmer.Confirm(ctx, open...); err != nil {
		return err
	}
	c.confirmed = shown
	return nil
}

// SuggestYes adds --yes to the refusal of an unanswered question, if the command has that flag.
func SuggestYes(in Input, err error) error {
	if api.ReasonOf(err).Code != api.ReasonUnanswered || in.Lookup("yes") == nil || in.Bool("yes") {
		return err
	}
	return fmt.Errorf("%w To continue anyway, repeat the command with --yes.", err) //nolint:staticcheck // ST1005: It follows a sentence.
}

// ask prints a question, and reads lines until it gets a valid answer. An empty line cancels.
func ask(in io.Reader, out io.Writer, q api.Question) (api.Answer, error) {
	PrintWarning(out, "Warning: "+q.Text)
	var answers []string
	for _, choice := range q.Choices {
		fmt.Fprintf(out, "  %-6s %s\n", choice.Answer, choice.Text)
		answers = append(answers, string(choice.Answer))
	}
	prompt := "Type " + strings.Join(answers, " or ") + ", or press Enter to cancel: "
	if len(answers) == 0 {
		answers = []string{string(api.AnswerYes)}
		prompt = "Continue? [y/N] "
	}
	for {
		fmt.Fprint(out, prompt)
		line, err := bounded.ReadLine("stdin", in)
		if err != nil {
			return "", fmt.Errorf("read the answer: %w", err)
		}
		if !strings.HasSuffix(line, "\n") {
			fmt.Fprintln(out)
		}
		typed := strings.ToLower(strings.TrimSpace(line))
		if slices.Contains([]string{"", "n", "no", "cancel"}, typed) {
			return "", deploy.ErrDeclined
		}
		for _, answer := range answers {
			if strings.HasPrefix(answer, typed) {
				return api.Answer(answer), nil
			}
		}
	}
}

// Interruptible lets Ctrl-C end a question. A read from a terminal cannot be canceled, so it ends with the process.
func Interruptible[T any](ctx context.Context, ask func() (T, error)) (T, error) {
	var answer, none T
	done := make(chan error, 1)
	go func() {
		var err error
		answer, err = ask()
		done <- err
	}()
	select {
	case err := <-done:
		return answer, err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}
