package cli

import (
	"context"
	"errors"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// installCommand returns "shoal system install", which install.sh and "shoal node add" run.
func (s *invocation) installCommand() command.Spec {
	return command.Spec{
		Name: "install", Hidden: true,
		Args: "PACKAGE|DIR", Usage: "Install this binary as the daemon, with its package or its unpacked archive", Arity: command.One,
		Flags: flags.Set{
			flags.Text("prefix", "", "Directory to install an archive into").WithDefault("/usr"),
			flags.Bool("start", "", "Install all files even if this binary is installed, and start the daemon even if it is disabled"),
		},
		Run: func(ctx context.Context, cli *command.CLI, in command.Input) error {
			if s.app.Install == nil {
				return errors.New("this build of shoal cannot install the daemon")
			}
			request := release.Installation{Source: in.Args[0], Prefix: "/usr", Start: in.Bool("start"), Version: s.app.Build.Version}
			if in.Changed("prefix") {
				request.Prefix = in.Text("prefix")
			}
			return s.app.Install(ctx, request, cli.Out)
		},
	}
}
