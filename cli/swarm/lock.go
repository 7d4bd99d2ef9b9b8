package swarm

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

func lockCommands() []command.Spec {
	return []command.Spec{
		{Name: "unlock", Usage: "Unlock swarm", Arity: command.None, Run: command.Connected(runUnlock), Examples: unlockExamples},
		{
			Name: "unlock-key", Usage: "Manage the unlock key", Arity: command.None, Run: runUnlockKey,
			Flags: flags.Set{
				flags.Bool("quiet", "q", "Only display token"),
				flags.Bool("rotate", "", "Rotate unlock key"),
			},
			Examples: unlockKeyExamples,
		},
	}
}

// showUnlockKey prints the managers' unlock key.
func showUnlockKey(ctx context.Context, cli *command.CLI) error {
	key, err := unlockKey(ctx, cli)
	if err != nil {
		return err
	}
	fmt.Fprintf(
		cli.Out,
		"To unlock a swarm manager after it restarts, run the `shoal swarm unlock`\ncommand and provide the following key:\n\n    %s\n\nRemember to store this key in a password manager, since without it you\nwill not be able to restart the manager.\n",
		key,
	)
	return nil
}

func unlockKey(ctx context.Context, cli *command.CLI) (string, error) {
	api, err := cli.API()
	if err != nil {
		return "", err
	}
	key, err := api.SwarmGetUnlockKey(ctx)
	if err != nil {
		return "", fmt.Errorf("could not fetch unlock key: %w", err)
	}
	return key.UnlockKey, nil
}

func runUnlockKey(ctx context.Context, cli *command.CLI, in command.Input) error {
	if in.Bool("rotate") {
		if err := rotateUnlockKey(ctx, cli, in.Bool("quiet")); err != nil {
			return err
		}
	}
	key, err := unlockKey(ctx, cli)
	if err != nil {
		return err
	}
	switch {
	case key == "":
		return errors.New("no unlock key is set")
	case in.Bool("quiet"):
		fmt.Fprintln(cli.Out, key)
		return nil
	}
	if err := showUnlockKey(ctx, cli); err != nil || in.Bool("rotate") {
		return err // Previous keys are not shown right after a rotation, because the managers are about to receive the new key.
	}
	return showPreviousKeys(ctx, cli)
}

func rotateUnlockKey(ctx context.Context, cli *command.CLI, quiet bool) error {
	api, err := cli.API()
	if err != nil {
		return err
	}
	_, err = changeCluster(ctx, api, swarm.UpdateFlags{RotateManagerUnlockKey: true}, func(spec *swarm.Spec) error {
		if !spec.EncryptionConfig.AutoLockManagers {
			return errors.New("cannot rotate because autolock is not turned on")
		}
		return nil
	})
	if err != nil {
		return err
	}
	if !quiet {
		fmt.Fprint(cli.Out, "Successfully rotated manager unlock key.\n\n")
	}
	return nil
}

// showPreviousKeys prints earlier unlock keys, which managers that were down during a key rotation may still
// need. It calls the API directly because the Docker client drops this field.
func showPreviousKeys(ctx context.Context, cli *command.CLI) error {
	api, err := cli.API()
	if err != nil {
		return err
	}
	type extension struct{ PreviousKeys []string }
	more, err := client.GetDocker[extension](ctx, cli.Cluster(), "/v"+api.ClientVersion()+"/swarm/unlockkey")
	if err != nil {
		return fmt.Errorf("could not fetch unlock key: %w", err)
	}
	if len(more.PreviousKeys) > 0 {
		fmt.Fprintf(cli.Out, "\nA manager that has not run since the key was rotated still needs its old\nunlock key. "+
			"Previous keys, newest first:\n\n    %s\n", strings.Join(more.PreviousKeys, "\n    "))
	}
	return nil
}

func runUnlock(ctx context.Context, cli *command.CLI, api command.API, _ command.Input) error {
	info, err := api.Info(ctx)
	if err != nil {
		return err
	}
	switch info.Swarm.LocalNodeState {
	case swarm.LocalNodeStateLocked:
	case swarm.LocalNodeStateInactive:
		//nolint:staticcheck // ST1005: Docker's words
		return errors.New("Error: This node is not part of a swarm")
	default:
		//nolint:staticcheck // ST1005: Docker's words
		return errors.New("Error: swarm is not locked")
	}
	key, err := readKey(cli, "Enter unlock key: ")
	if err != nil {
		return err
	}
	return api.SwarmUnlock(ctx, swarm.UnlockRequest{UnlockKey: key})
}

// readKey reads the unlock key as one line of input. On a terminal, the input is not echoed.
func readKey(cli *command.CLI, prompt string) (string, error) {
	if cli.ReadsTerminal() {
		key, err := cli.AskHidden(prompt)
		if err != nil {
			return "", fmt.Errorf("read the unlock key: %w", err)
		}
		return strings.TrimSpace(string(key)), nil
	}
	key, err := bounded.ReadLine("stdin", cli.In)
	if err != nil {
		return "", fmt.Errorf("read the unlock key: %w", err)
	}
	text, err := userfile.Text("stdin", []byte(key))
	if err != nil {
		return "", fmt.Errorf("read the unlock key: %w", err)
	}
	return strings.TrimSpace(string(text)), nil
}
