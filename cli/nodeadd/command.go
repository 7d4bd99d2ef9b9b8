// Package nodeadd implements "shoal node add", which installs or upgrades shoal on hosts over SSH, and makes them
// nodes of a cluster.
package nodeadd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// Command returns the "shoal node add" command.
func Command(system SystemFiles) command.Spec {
	return command.Spec{
		Name: "add", Args: "[USER@]HOST [[USER@]HOST...]", Arity: command.AtLeastOne,
		Usage: "Install or upgrade shoal on hosts over SSH, and add them to the swarm",
		Flags: flags.Set{
			flags.Text("advertise-addr", "", "Interface on which new nodes reach each other; for one host, also an IP address"),
			flags.Bool("dry-run", "", "Check the hosts and show the plan, but change nothing"),
			flags.Text("key", "", "Public key (PEM file) that must have signed the release"),
			flags.Bool("manager", "", "Add the hosts as managers"),
			flags.Text("name", "", "Name to save the login under").WithDefault("the first manager's host name"),
			flags.Bool("new-cluster", "", "Create a cluster even though this machine is logged in to another"),
			flags.Text("release", "", "Directory, file or URL of the release to install").WithDefault("this client's own binary"),
			flags.Bool("sudo-password-stdin", "", "Take the password for sudo from stdin"),
			flags.Bool("wireguard", "", "Connect the nodes of a new cluster over WireGuard, which is the default on a public IP address; "+
				"false allows unencrypted traffic between public IP addresses"),
			flags.Bool("yes", "y", "Do not ask for confirmation in a terminal"),
		},
		Examples: []command.Example{
			{Purpose: "Create a cluster of three managers", Command: "shoal node add --manager root@host1 root@host2 root@host3"},
			{Purpose: "Add a worker from a signed release", Command: "shoal node add --release dist --key shoal.pub admin@host4"},
			{Purpose: "Check a host without changing it", Command: "shoal node add --dry-run admin@192.0.2.5:2222"},
		},
		Run: func(ctx context.Context, cli *command.CLI, in command.Input) error { return run(ctx, cli, in, system) },
	}
}

// operation is one run of the command.
type operation struct {
	cli      *command.CLI
	progress io.Writer

	asManagers, newCluster, wireGuard bool
	isWireGuardChosen                 bool // true if --wireguard was given, with either value
	isDryRun                          bool
	advertiseAddr, loginName          string
	sudoPassword                      secret.Value

	hosts   []*host
	source  source
	files   map[string][]byte // the contents of the files to install, by name
	cluster cluster
	login   *plannedLogin // nil if no login will be saved
}

func run(ctx context.Context, cli *command.CLI, in command.Input, system SystemFiles) error {
	o, err := newOperation(cli, in)
	if err != nil {
		return err
	}
	if o.source, err = openSource(ctx, in.Text("release"), in.Text("key"), system); err != nil {
		return err
	}
	if strings.HasPrefix(in.Text("release"), "http") && in.Text("key") == "" {
		cli.Warnf("without --key, the release's checksums are verified, but not who has published it")
	}
	defer o.disconnectAll()
	const unchanged = "Nothing was changed."
	if err := o.prepare(ctx); err != nil {
		return failure(ctx, err, unchanged)
	}
	o.printPlan()
	if o.isDryRun {
		fmt.Fprintln(cli.Out, unchanged)
		return nil
	}
	if cli.AtTerminal() && !in.Bool("yes") && o.changesAnything() {
		if yes, err := command.Interruptible(ctx, func() (bool, error) { return cli.Confirm("Continue?") }); !yes {
			return failure(ctx, errors.Join(errors.New("not confirmed"), err), unchanged)
		}
	}
	if err := o.apply(ctx); err != nil {
		return failure(ctx, err, "Run the same command again to continue: finished steps are not repeated.")
	}
	o.printResult()
	return nil
}

func newOperation(cli *command.CLI, in command.Input) (*operation, error) {
	o := &operation{
		cli: cli, progress: &lockedWriter{to: cli.Out}, files: map[string][]byte{},
		asManagers: in.Bool("manager"), newCluster: in.Bool("new-cluster"), wireGuard: in.Bool("wireguard"),
		advertiseAddr: in.Text("advertise-addr"), loginName: in.Text("name"), isDryRun: in.Bool("dry-run"),
		isWireGuardChosen: in.Changed("wireguard"),
	}
	for _, arg := range in.Args {
		d, err := parseDestination(arg)
		if err != nil {
			return nil, err
		}
		o.hosts = append(o.hosts, &host{destination: d})
	}
	if isIPAddress(o.advertiseAddr) && len(o.hosts) > 1 {
		return nil, fmt.Errorf("--advertise-addr %s: for several hosts, name an interface, such as eth1", o.advertiseAddr)
	}
	if in.Bool("sudo-password-stdin") {
		password, err := cli.ReadSecret()
		if err != nil {
			return nil, fmt.Errorf("--sudo-password-stdin: %w", err)
		}
		if password == "" || strings.ContainsAny(password, "\r\n") {
			return nil, errors.New("--sudo-password-stdin: stdin must have one line with the password")
		}
		o.sudoPassword = secret.New(password)
	}
	return o, nil
}

func isIPAddress(text string) bool {
	_, err := netip.ParseAddr(text)
	return err == nil
}

// failure adds a line to an error that says in which state the hosts are.
func failure(ctx context.Context, err error, outcome string) error {
	if ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	return command.ExitError{Code: command.ExitFailed, Msg: err.Error() + "\n" + outcome}
}
