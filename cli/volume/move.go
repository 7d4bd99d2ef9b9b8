package volume

import (
	"context"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/internal/api"
)

func moveCommand() command.Spec {
	return command.Spec{
		Name:  "move",
		Args:  "VOLUME [[VOLUME...] NODE]",
		Usage: "Move volumes to another node, with the services that mount them",
		Arity: command.AtLeastOne,
		Run:   runMove,
		Flags: flags.Set{
			flags.Bool("all", "a", "Also move the other volumes and services that are tied to it"),
			flags.Bool("force", "f", "Move even if the data in an image's VOLUME below the mount point is lost"),
			limitFlag(), detachFlag(),
		},
	}
}

func runMove(ctx context.Context, cli *command.CLI, in command.Input) error {
	m := api.VolumeMove{Names: in.Args, All: in.Bool("all"), Force: in.Bool("force"), Limit: flags.Get[uint64](in.Set, "limit")}
	if last := len(in.Args) - 1; last > 0 {
		m.Names, m.Node = in.Args[:last], in.Args[last]
	}
	return start(ctx, cli, base+"/move", m, in.Bool("detach"))
}
