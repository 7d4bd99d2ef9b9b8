package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/shoal-cluster/shoal/cli/access"
	"github.com/shoal-cluster/shoal/cli/alert"
	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/compose"
	"github.com/shoal-cluster/shoal/cli/file"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/hook"
	"github.com/shoal-cluster/shoal/cli/network"
	"github.com/shoal-cluster/shoal/cli/node"
	"github.com/shoal-cluster/shoal/cli/nodeadd"
	"github.com/shoal-cluster/shoal/cli/registry"
	"github.com/shoal-cluster/shoal/cli/service"
	"github.com/shoal-cluster/shoal/cli/stack"
	"github.com/shoal-cluster/shoal/cli/suggest"
	"github.com/shoal-cluster/shoal/cli/swarm"
	"github.com/shoal-cluster/shoal/cli/swarmimport"
	"github.com/shoal-cluster/shoal/cli/ui"
	"github.com/shoal-cluster/shoal/cli/volume"
	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
)

// commands returns the command tree.
func (s *invocation) commands() *cli.Command {
	return s.commandTree(func(string) bool { return true })
}

// commandTree returns the command tree, in which only the needed groups have their subcommands. Building all of them
// with their flags would delay every command.
func (s *invocation) commandTree(isNeeded func(group string) bool) *cli.Command {
	group := func(name, usage string, leaves func() []command.Spec) *cli.Command {
		if !isNeeded(name) {
			return s.commandGroup(name, usage, nil)
		}
		return s.commandGroup(name, usage, leaves())
	}
	composeGroup := group("compose", "Run Docker Compose's commands on the cluster", compose.Commands)
	composeGroup.ArgsUsage = "[OPTIONS] COMMAND"
	s.groupFlags[composeGroup] = compose.Flags()
	for _, c := range composeGroup.Subcommands {
		s.inherited[c] = s.groupFlags[composeGroup]
	}
	return &cli.Command{
		Name: "shoal", HelpName: "shoal", Usage: "Run services on a cluster of Docker engines",
		Subcommands: []*cli.Command{
			group("swarm", "Manage Swarm", swarm.Commands),
			group("node", "Add and manage nodes", func() []command.Spec {
				return append([]command.Spec{nodeadd.Command(s.app.SystemFiles)}, node.Commands()...)
			}),
			group("service", "Manage Swarm services", service.Commands),
			s.newCommand("shoal", service.LogsCommand()),
			s.newCommand("shoal", service.ExecCommand()),
			s.newCommand("shoal", service.RunCommand()),
			s.newCommand("shoal", service.PortForwardCommand()),
			s.newCommand("shoal", service.CopyCommand()),
			s.newCommand("shoal", service.DebugCommand()),
			group("secret", "Manage Swarm secrets", file.SecretCommands),
			group("config", "Manage Swarm configs", file.ConfigCommands),
			group("http", "Show the routes of the built-in reverse proxy", network.HTTPCommands),
			group("dns-provider", "Manage DNS challenges for wildcards and private hosts", network.DNSProviderCommands),
			group("registry", "Manage cluster-wide registry credentials", registry.Commands),
			group("policy", "Manage policies that restrict which images and services may run", access.PolicyCommands),
			s.newCommand("shoal", service.ExplainCommand()),
			s.newCommand("shoal", node.RebalanceCommand()),
			s.newCommand("shoal", node.TopCommand()),
			s.newCommand("shoal", ui.Command()),
			s.newCommand("shoal", node.DFCommand()),
			s.newCommand("shoal", access.AuditCommand()),
			group("notify", "Manage alert receivers", alert.Commands),
			composeGroup,
			s.newCommand("shoal", stack.UpCommand()),
			s.newCommand("shoal", stack.DownCommand()),
			s.newCommand("shoal", stack.PSCommand()),
			s.newCommand("shoal", stack.FolderCommand()),
			group("env", "Manage the variables of a project or stack", stack.EnvCommands),
			group("stack", "Manage stacks, their releases and rollbacks", stack.Commands),
			group("hook", "Manage webhooks that update services and stacks", hook.Commands),
			group("quota", "Manage resource quotas for stacks", stack.QuotaCommands),
			group("network", "Manage networks", network.Commands),
			group("volume", "Manage volumes", volume.Commands),
			s.newCommand("shoal", swarmimport.Command(s.app.Checks)),
			s.newCommand("shoal", node.InfoCommand()),
			s.newCommand("shoal", versionCommand()),
			s.newCommand("shoal", node.DoctorCommand(s.app.Examine)),
			group("backup", "Manage backups of the cluster", swarm.BackupCommands),
			group("token", "Manage tokens for the API", access.TokenCommands),
			group("role", "Manage roles for access control (RBAC)", access.RoleCommands),
			s.newCommand("shoal", access.CanICommand()),
			s.newCommand("shoal", access.LoginCommand()),
			s.newCommand("shoal", access.LogoutCommand()),
			s.newCommand("shoal", access.ClientCertCommand()),
			group("system", "Manage the connection to the daemon", s.systemCommands),
			s.newCommand("shoal", s.daemonCommand()),
			s.newCommand("shoal", s.completionCommand()),
			s.newCommand("shoal", s.manCommand()),
		},
	}
}

// commandGroup returns a command whose subcommands act on one kind of object.
func (s *invocation) commandGroup(name, usage string, leaves []command.Spec) *cli.Command {
	c := &cli.Command{Name: name, HelpName: "shoal " + name, Usage: usage, HideHelp: true}
	for _, l := range leaves {
		c.Subcommands = append(c.Subcommands, s.newCommand(c.HelpName, l))
	}
	return c
}

// newCommand returns the urfave/cli command for a command.Spec.
func (s *invocation) newCommand(parent string, l command.Spec) *cli.Command {
	name := strings.TrimPrefix(parent+" "+l.Name, "shoal ")
	l = withWaitTimeout(name, l)
	c := &cli.Command{
		Name: l.Name, Aliases: l.Aliases, Usage: l.Usage, ArgsUsage: l.Args, Hidden: l.Hidden,
		HelpName: parent + " " + l.Name, HideHelp: true, Flags: asFlags(l.Flags),
	}
	path := c.HelpName
	c.OnUsageError = func(_ *cli.Context, err error, _ bool) error {
		c.HelpName = path // Restore the name, because urfave/cli has prefixed it with the program's name a second time.
		return usageError(c, cmp.Or(l.Flags.Err(), err))
	}
	c.Action = func(cc *cli.Context) error {
		c.HelpName = path
		args := cc.Args().Slice()
		if wrong := l.Arity.Check(len(args)); wrong != "" {
			return command.ExitError{
				Code: 1,
				Msg:  fmt.Sprintf("shoal: '%s' %s\n\nUsage:  %s\n\nRun '%s --help' for more information", c.HelpName, wrong, synopsis(c), c.HelpName),
			}
		}
		if l.Flagged && !l.Flags.AnyChanged(l.Flags.Names()...) {
			return s.help(c)
		}
		if l.Flags.Bool("no-trunc") || l.Flags.Changed("format") || command.InCI() {
			s.TableWidth = 0
		}
		if slices.Contains(staleCommands, name) {
			if err := s.AllowStale(); err != nil {
				return err
			}
		}
		in := command.Input{Set: l.Flags.Inherit(s.inherited[c]), Args: args}
		chooseDaemon(cc.Context, s.CLI, name, in)
		if l.Targets != nil {
			stack.ExpandServiceNames(cc.Context, s.CLI, l.Targets(in))
		}
		err := s.ReportExaminedHost(l.Run(cc.Context, s.CLI, in))
		if err == nil {
			s.RefreshManagers(cc.Context)
		} else {
			s.WarnOfFormerHost()
		}
		return suggest.Error(cc.Context, s.CLI, command.SuggestYes(in, err))
	}
	s.leaves[c] = l
	return c
}

func usageError(c *cli.Command, err error) error {
	code := exitUsage
	if path := strings.Fields(c.HelpName); len(path) > 1 && path[1] == "compose" {
		code = command.ExitFailed // Docker Compose has no exit code of its own for an invalid command line.
	}
	return command.ExitError{Code: code, Msg: fmt.Sprintf("%v\n\nUsage:  %s\n\nRun '%s --help' for more information", err, synopsis(c), c.HelpName)}
}

// unknownCommand returns the error for an unknown subcommand. The error suggests a top-level command with the
// same name, or else the most similar subcommand of parent.
func unknownCommand(root, parent *cli.Command, name string) error {
	var msg strings.Builder
	fmt.Fprintf(&msg, "shoal: unknown command: %s %s\n\n", parent.HelpName, name)
	var names []string
	for _, c := range parent.VisibleCommands() {
		names = append(names, c.Name)
	}
	if parent.Name == "shoal" && slices.Contains([]string{"status", "ls", "list"}, name) {
		name = "ps" // Other tools use these names for their overview.
	}
	if same := root.Command(name); same != nil {
		fmt.Fprintf(&msg, "Did you mean '%s'?\n\n", same.HelpName)
	} else if best := nearest.Word(name, names); best != "" {
		fmt.Fprintf(&msg, "Did you mean '%s %s'?\n\n", parent.HelpName, best)
	}
	if parent.Name != "shoal" {
		fmt.Fprintf(&msg, "Usage:  %s\n\n", synopsis(parent))
	}
	fmt.Fprintf(&msg, "Run '%s --help' for more information", parent.HelpName)
	return command.ExitError{Code: 1, Msg: msg.String()}
}

func asFlags(set flags.Set) []cli.Flag {
	list := make([]cli.Flag, len(set))
	for i, f := range set {
		list[i] = f
	}
	return list
}

// listed returns the flags that help and completion offer, in the order of the help text.
func listed(set flags.Set) flags.Set {
	set = slices.DeleteFunc(slices.Clone(set), func(f *flags.Flag) bool { return f.Hidden })
	slices.SortFunc(set, func(a, b *flags.Flag) int { return strings.Compare(a.Long, b.Long) })
	return set
}
