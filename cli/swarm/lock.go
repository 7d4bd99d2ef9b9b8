package swarm

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/term"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/internal/bounded"
)

func lockCommands() []command.Spec {
	return []command.Spec{
		{Name: "unlock", Usage: "Unlock swarm", Arity: command.None, Run: command.Connected(runUnlock)},
		{
			Name: "unlock-key", Usage: "Manage the unlock key", Arity: command.None, Run: runUnlockKey,
			Flags: flags.Set{
				flags.Bool("quiet", "q", "Only display token"),
				flags.Bool("rotate", "", "Rotate unlock key"),
			},
		},
	}
}

// showUnlockKey prints the managers' unlock key.
func showUnlockKey(ctx context.Context, cli *command.CLI) error {
	key, err := unlockKey(ctx, cli)
	if err != nil {
		return err
	}
	fmt.Fprintf(cli.Out, "To unlock a swarm manager after it restarts, run the `shoal swarm unlock`\ncommand and provide the following key:\n\n    %s\n\nRemember to store this key in a password manager, since without it you\nwill not be able to restart the manager.\n", key)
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
		return err // right after a rotation, managers are about to get the new key
	}
	return showPreviousKeys(ctx, cli)
}

func rotateUnlockKey(ctx context.Context, cli *command.CLI, quiet bool) error {
	api, err := cli.API()
	if err != nil {
		return err
	}
	cluster, err := api.SwarmInspect(ctx)
	if err != nil {
		return err
	}
	if !cluster.Spec.EncryptionConfig.AutoLockManagers {
		return errors.New("cannot rotate because autolock is not turned on")
	}
	if err := api.SwarmUpdate(ctx, cluster.Version, cluster.Spec, swarm.UpdateFlags{RotateManagerUnlockKey: true}); err != nil {
		return err
	}
	if !quiet {
		fmt.Fprint(cli.Out, "Successfully rotated manager unlock key.\n\n")
	}
	return nil
}

// showPreviousKeys prints old keys, which managers that were down during a rotation may still need. Docker's client
// drops this field.
func showPreviousKeys(ctx context.Context, cli *command.CLI) error {
	api, err := cli.API()
	if err != nil {
		return err
	}
	var more struct{ PreviousKeys []string }
	if err := cli.Ask(ctx, http.MethodGet, "/v"+api.ClientVersion()+"/swarm/unlockkey", nil, &more); err != nil {
		return fmt.Errorf("could not fetch unlock key: %w", err)
	}
	if len(more.PreviousKeys) > 0 {
		fmt.Fprintf(cli.Out, "\nA manager that has not run since the key was rotated still needs the one of\nthat time, newest first:\n\n    %s\n", strings.Join(more.PreviousKeys, "\n    "))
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
		//lint:ignore ST1005 Docker's words
		return errors.New("Error: This node is not part of a swarm")
	default:
		//lint:ignore ST1005 Docker's words
		return errors.New("Error: swarm is not locked")
	}
	key, err := readKey(cli, "Enter unlock key: ")
	if err != nil {
		return err
	}
	return api.SwarmUnlock(ctx, swarm.UnlockRequest{UnlockKey: key})
}

// readKey reads one line, without echo on a terminal.
func readKey(cli *command.CLI, prompt string) (string, error) {
	if f, ok := cli.In.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		fmt.Fprint(cli.Out, prompt)
		key, err := term.ReadPassword(int(f.Fd()))
		fmt.Fprintln(cli.Out)
		if err != nil {
			return "", fmt.Errorf("read the key: %w", err)
		}
		return strings.TrimSpace(string(key)), nil
	}
	key, err := bounded.ReadLine("stdin", cli.In)
	if err != nil {
		return "", fmt.Errorf("read the key: %w", err)
	}
	return strings.TrimSpace(key), nil
}
