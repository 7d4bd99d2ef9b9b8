package stack

import (
	"context"
	"errors"
	"io"
	"strings"

	"github.com/moby/term"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// The output of a deployment from git is stored, and is sent to commit statuses, alerts and webhooks. The
// output of other deployments often ends up in the log of a CI job. Decrypted values are therefore redacted
// at the point where text leaves the command, regardless of whether a library, the cluster, a build or a task
// printed them.

type runFunc = func(context.Context, *command.CLI, command.Input) error

// hidingDecrypted wraps a command so that decrypted values are redacted from its errors and output. If
// printsData returns true, standard output is not redacted, because a placeholder could corrupt data that a
// program reads.
func hidingDecrypted(run runFunc, printsData func(command.Input) bool) runFunc {
	return func(ctx context.Context, cli *command.CLI, in command.Input) error {
		if !in.Bool("decrypt") && !in.Bool(allowSecretCommands) {
			return withMaskedErrors(cli, strings.Join(in.Args, " "), func() error { return run(ctx, cli, in) })
		}
		return withRedaction(cli, strings.Join(in.Args, " "), !printsData(in), func() error { return run(ctx, cli, in) })
	}
}

// HidingDecrypted wraps a command of a Compose project, so that decrypted values are redacted from its errors, and from
// its output unless that is data for a program.
func HidingDecrypted(run runFunc, printsData bool) runFunc {
	return hidingDecrypted(run, func(in command.Input) bool { return printsData || withFormat(in) })
}

// withMaskedErrors calls run, and redacts the values that the cluster provides from the returned error. A plan hides them,
// too. The rest of the output stays readable, because such values are often domains or the tags of images.
func withMaskedErrors(cli *command.CLI, public string, run func() error) error {
	cli.Decrypted = new(redact.Redactor)
	cli.Decrypted.AddPublic(public)
	return cli.Decrypted.Error(run())
}

// withRedaction calls run, and redacts decrypted secret values from the returned error and from standard
// error. If the stdout parameter is true, it also redacts standard output. The words in the public parameter
// are not treated as secrets.
func withRedaction(cli *command.CLI, public string, stdout bool, run func() error) error {
	cli.Decrypted = new(redact.Redactor)
	cli.Decrypted.AddPublic(public)
	restoreErr := redactStream(&cli.Err, cli.Decrypted)
	restoreOut := func() error { return nil }
	if stdout {
		restoreOut = redactStream(&cli.Out, cli.Decrypted)
	}
	err := cli.Decrypted.Error(run())
	return errors.Join(err, restoreOut(), restoreErr())
}

func always(command.Input) bool        { return true }
func never(command.Input) bool         { return false }
func withFormat(in command.Input) bool { return in.Changed("format") }

// redactStream redacts secrets from an output stream until restore is called. Output to a terminal is not
// redacted, because the user already has the decryption key and progress bars need unbuffered output.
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
