package stack

import (
	"context"
	"errors"
	"io"
	"strings"

	"github.com/moby/term"

	"shoal/cli/command"
	"shoal/internal/secret/redact"
	"shoal/internal/visible"
)

// The output of a deployment from git is stored, and goes to commit statuses, alerts and webhooks. That of other
// deployments often goes to the log of a CI job. So decrypted values are replaced where text leaves the command,
// whoever has quoted them: a library, the cluster, a build or a task.

type runFunc = func(context.Context, *command.CLI, command.Input) error

// hidingDecrypted returns a command whose errors and output have no decrypted values. Its standard output stays as it
// is if printsData says so, because a placeholder could break what a program reads.
func hidingDecrypted(run runFunc, printsData func(command.Input) bool) runFunc {
	return func(ctx context.Context, cli *command.CLI, in command.Input) error {
		if !decrypts(cli, in) {
			return run(ctx, cli, in)
		}
		cli.Decrypted = new(redact.Redactor)
		cli.Decrypted.AddPublic(strings.Join(in.Args, " "))
		restoreErr := redactStream(&cli.Err, cli.Decrypted)
		restoreOut := func() error { return nil }
		if !printsData(in) {
			restoreOut = redactStream(&cli.Out, cli.Decrypted)
		}
		err := cli.Decrypted.Error(run(ctx, cli, in))
		return errors.Join(err, restoreOut(), restoreErr())
	}
}

func always(command.Input) bool        { return true }
func never(command.Input) bool         { return false }
func withFormat(in command.Input) bool { return in.Changed("format") }

// redactStream redacts a stream until restore is called. A terminal is left alone: its user has the key, and progress
// bars need it unbuffered.
func redactStream(stream *io.Writer, secrets *redact.Redactor) (restore func() error) {
	original := *stream
	if _, isTerminal := term.GetFdInfo(visible.Raw(original)); isTerminal {
		return func() error { return nil }
	}
	redacted := redact.NewWriter(visible.Raw(original), secrets)
	escaped := visible.NewWriter(redacted)
	*stream = escaped
	return func() error {
		*stream = original
		return errors.Join(escaped.Flush(), redacted.Flush())
	}
}

// redact replaces decrypted values in the texts of a plan.
func (p *Plan) redact(secrets *redact.Redactor) {
	for _, c := range p.Changes {
		lists := [][]string{c.Differences, c.Notes}
		if v := c.Preview; v != nil {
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
