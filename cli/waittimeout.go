package cli

import (
	"context"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
)

var (
	// alwaysWaitingCommands wait for the cluster, although they have neither --detach nor --wait.
	alwaysWaitingCommands = []string{
		"backup restore", "backup verify", "compose restart", "compose stop", "compose wait", "stack watch", "swarm update",
	}
	// attachedCommands have --detach, but run the user's program, whose exit code they return.
	attachedCommands = []string{"exec", "compose exec", "compose run"}
	// deployingCommands pass their --timeout to the leader, which then reports the services that are late.
	deployingCommands = []string{"deploy", "env import", "env rm", "env set", "stack deploy", "stack rollback"}
)

// waitsForCluster reports whether a command can wait for an operation of the cluster.
func waitsForCluster(name string, set flags.Set) bool {
	hasChoice := set.Lookup("detach") != nil || set.Lookup("wait") != nil
	return hasChoice && !slices.Contains(attachedCommands, name) || slices.Contains(alwaysWaitingCommands, name)
}

// withWaitTimeout adds --wait-timeout to a command that waits, unless the command implements the flag itself.
func withWaitTimeout(name string, spec command.Spec) command.Spec {
	if !waitsForCluster(name, spec.Flags) || spec.Flags.Lookup("wait-timeout") != nil {
		return spec
	}
	run := spec.Run
	spec.Flags = append(slices.Clone(spec.Flags), command.WaitTimeoutFlag())
	spec.Run = func(ctx context.Context, cli *command.CLI, in command.Input) error {
		timeout := flags.Get[time.Duration](in.Set, "wait-timeout")
		in.Set = in.Without("wait-timeout") // Some commands refuse all flags that they do not expect.
		if timeout == 0 {
			return run(ctx, cli, in)
		}
		// With --git, --timeout is stored for all later commits.
		if !slices.Contains(deployingCommands, name) || in.Changed("git") {
			return command.InterruptAfter(ctx, timeout, func(ctx context.Context) error { return run(ctx, cli, in) })
		}
		if err := in.Assign("--timeout=" + timeout.String()); err != nil {
			return err
		}
		return run(ctx, cli, in)
	}
	return spec
}
