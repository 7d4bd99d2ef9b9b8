package stack

import (
	"context"
	"errors"
	"io"
	"os/exec"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/service/compose"
)

const allowSecretCommands = "allow-secret-commands"

func secretCommandsFlag() *flags.Flag {
	return flags.Bool(allowSecretCommands, "", "Run the commands that the Compose files declare for secrets, on this machine")
}

// secretCommandRunner returns nil unless the user has allowed the commands of secrets.
func secretCommandRunner(ctx context.Context, cli *command.CLI, in command.Input) compose.CommandRunner {
	if !in.Bool(allowSecretCommands) {
		return nil
	}
	return func(dir string, words []string) (secret.Bytes, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		cmd := exec.CommandContext(ctx, words[0], words[1:]...)
		cmd.Dir = dir
		cmd.Stderr = visible.Raw(cli.Err)
		// A vault may ask for a password. Other input is not for the command: it may be a Compose file or a script.
		if cli.ReadsTerminal() {
			cmd.Stdin = cli.In
		}
		output := &limitedOutput{exceeded: cancel}
		cmd.Stdout = output
		cmd.WaitDelay = time.Second // A vault may start an agent that keeps the output open.
		err := cmd.Run()
		if len(output.data) > bounded.MaxFile {
			return secret.Bytes{}, &bounded.TooLargeError{Name: "its output", Limit: bounded.MaxFile}
		}
		if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
			return secret.Bytes{}, err
		}
		return secret.NewBytes(output.data), nil
	}
}

// limitedOutput collects the output of a command, and calls exceeded once it is larger than bounded.MaxFile.
type limitedOutput struct {
	data     []byte
	exceeded func()
}

func (o *limitedOutput) Write(p []byte) (int, error) {
	o.data = append(o.data, p...)
	if len(o.data) > bounded.MaxFile {
		o.exceeded()
		return 0, io.ErrShortWrite
	}
	return len(p), nil
}

// skipSecretCommand is the runner for callers that need only the services of a project.
func skipSecretCommand(string, []string) (secret.Bytes, error) {
	return secret.NewBytes([]byte("the command was not run")), nil
}
