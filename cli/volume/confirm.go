package volume

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"shoal/cli/command"
	"shoal/internal/api"
)

func runConfirm(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.Each(in.Args, func(name string) error {
		var before api.VolumeStatus
		if err := cli.Ask(ctx, http.MethodGet, pathOf(name)+"?size=true", nil, &before); err != nil {
			return err
		}
		if err := cli.Ask(ctx, http.MethodPost, pathOf(name)+"/confirm", nil, nil); err != nil {
			return err
		}
		shrunk := slices.ContainsFunc(before.Copies, func(c api.CopyStatus) bool { return c.Shrunk })
		if !shrunk && before.State != api.VolumeStateMissing {
			fmt.Fprintf(cli.Err, "%s: no task and no volume replica was waiting for a confirmation\n", name)
		}
		for _, problem := range pruneProblems(before) { // backups have a confirmation of their own
			fmt.Fprintf(cli.Err, "%s: %s\n", name, problem)
		}
		return nil
	})
}
