// Package network has the commands for networks and for the routes of the built-in reverse proxy.
package network

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/pkg/stringid"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/spec"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// Commands returns the subcommands of "shoal network".
func Commands() []command.Spec {
	inspect := flags.Set{
		flags.Text("format", "f", format.InspectUsage),
		flags.Bool("verbose", "v", "Verbose output for diagnostics"),
	}
	list := command.ListFlags()
	list.Lookup("filter").Usage = `Provide filter values (e.g. "driver=bridge")`
	list.Lookup("quiet").Usage = "Only display network IDs"
	connect := flags.Set{
		flags.List("alias", "", "Add network-scoped alias for the container"),
		flags.List("driver-opt", "", "driver options for the network"),
		flags.Int("gw-priority", "Highest gw-priority provides the default gateway. Accepts positive and negative values"),
		flags.Text("ip", "", `IPv4 address (e.g., "172.30.100.104")`),
		flags.Text("ip6", "", `IPv6 address (e.g., "2001:db8::33")`),
		flags.List("link", "", "Add link to another container"),
		flags.List("link-local-ip", "", "Add a link-local address for the container"),
	}
	prune := flags.Set{
		flags.Filters(`Provide filter values (e.g. "until=<timestamp>")`),
		flags.Bool("force", "f", "Do not prompt for confirmation"),
	}
	prune.Lookup("filter").Short = ""
	return []command.Spec{
		{
			Name:     "connect",
			Args:     "NETWORK CONTAINER",
			Usage:    "Connect a container to a network",
			Flags:    connect,
			Arity:    command.Two,
			Run:      command.Connected(runConnect),
			Examples: connectExamples,
		},
		{
			Name: "create", Args: "NETWORK", Usage: "Create a network", Flags: spec.NetworkFlags(), Arity: command.One, Run: command.Connected(runCreate),
			Examples: createExamples,
		},
		{
			Name: "disconnect", Args: "NETWORK CONTAINER", Usage: "Disconnect a container from a network",
			Flags: flags.Set{flags.Bool("force", "f", "Force the container to disconnect from a network")}, Arity: command.Two, Run: command.Connected(runDisconnect),
			Examples: disconnectExamples,
		},
		{
			Name: "inspect", Args: "NETWORK [NETWORK...]", Usage: "Display detailed information on one or more networks",
			Flags: inspect, Arity: command.AtLeastOne, Run: command.Connected(runInspect),
			Examples: inspectExamples,
		},
		{
			Name: "ls", Aliases: []string{"list"}, Usage: "List networks", Flags: list, Arity: command.None, Run: command.Connected(runList),
			Examples: listExamples,
		},
		{Name: "prune", Usage: "Remove all unused networks", Flags: prune, Arity: command.None, Run: command.Connected(runPrune), Examples: pruneExamples},
		{
			Name: "rm", Aliases: []string{"remove"}, Args: "NETWORK [NETWORK...]", Usage: "Remove one or more networks",
			Flags: flags.Set{flags.Bool("force", "f", "Do not error if the network does not exist")}, Arity: command.AtLeastOne, Run: command.Connected(runRemove),
			Examples: removeExamples,
		},
		{
			Name: "rotate-keys", Usage: "Rotate the key for encrypted networks on every node, one node at a time", Flags: flags.Set{}, Arity: command.None,
			Run: func(ctx context.Context, cli *command.CLI, _ command.Input) error {
				return cli.Cluster().RotateNetworkKeys(ctx)
			},
			Examples: rotateKeysExamples,
		},
		{
			Name: "update", Args: "NETWORK", Usage: "Update a network", Arity: command.One,
			Flags:    flags.Set{flags.Bool("ipv6", "", "Enable or disable IPv6 (true|false) for tasks and containers that start from now on")},
			Run:      command.Connected(runUpdate),
			Examples: updateExamples,
		},
	}
}

func runUpdate(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	if !in.Changed("ipv6") {
		return errors.New("nothing to change: use --ipv6 or --ipv6=false")
	}
	if in.Bool("ipv6") {
		return cli.Cluster().EnableIPv6(ctx, in.Args[0])
	}
	n, err := api.NetworkInspect(ctx, in.Args[0], network.InspectOptions{})
	if err != nil {
		return err
	}
	if err := cli.Cluster().DisableIPv6(ctx, in.Args[0]); err != nil {
		return err
	}
	if n.Ingress && n.EnableIPv6 {
		command.PrintWarning(cli.Err, `WARNING: published ports are now closed on IPv6. "shoal network update --ipv6 `+n.Name+`" opens them again.`)
	}
	return nil
}

func runCreate(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	options, err := spec.Network(in.Set)
	if err != nil {
		return err
	}
	made, err := api.NetworkCreate(ctx, in.Args[0], options)
	if err != nil {
		return err
	}
	if made.Warning != "" {
		command.PrintWarning(cli.Err, "WARNING: "+made.Warning)
	}
	fmt.Fprintln(cli.Out, made.ID)
	return nil
}

func runList(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	networks, err := api.NetworkList(ctx, network.ListOptions{Filters: in.Filters()})
	if err != nil {
		return err
	}
	slices.SortStableFunc(networks, func(a, b network.Summary) int { return format.Naturally(a.Name, b.Name) })
	return cli.PrintTable(table(networks, in.Bool("no-trunc")), command.ListFormat(in, "{{.ID}}"))
}

func table(networks []network.Summary, whole bool) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"ID": "NETWORK ID", "Name": "NAME", "Driver": "DRIVER", "Scope": "SCOPE",
			"IPv4": "IPV4", "IPv6": "IPV6", "Internal": "INTERNAL", "Labels": "LABELS", "CreatedAt": "CREATED AT",
		},
		Default:  "{{.ID}}\t{{.Name}}\t{{.Driver}}\t{{.Scope}}",
		Optional: []string{"ID"},
	}
	for _, n := range networks {
		id := n.ID
		if !whole {
			id = stringid.TruncateID(id)
		}
		var labels []string
		for key, value := range n.Labels {
			labels = append(labels, key+"="+value)
		}
		slices.Sort(labels)
		t.Rows = append(t.Rows, format.Row{
			"ID": id, "Name": n.Name, "Driver": n.Driver, "Scope": n.Scope,
			"IPv4": strconv.FormatBool(n.EnableIPv4), "IPv6": strconv.FormatBool(n.EnableIPv6), "Internal": strconv.FormatBool(n.Internal),
			"Labels": strings.Join(labels, ","), "CreatedAt": n.Created.String(),
			"Raw": format.Raw{"CreatedAt": format.Timestamp(n.Created)},
		})
	}
	return t
}

func runInspect(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	return format.Inspect(cli.Out, in.Args, in.Text("format"), func(name string) (format.Object, error) {
		n, raw, err := api.NetworkInspectWithRaw(ctx, name, network.InspectOptions{Verbose: in.Bool("verbose")})
		return format.Object{Value: n, Raw: raw}, err
	})
}

// ingressWarning is Docker's warning about removing the ingress network, with the product name changed to shoal.
const ingressWarning = `WARNING! Before removing the routing-mesh network, make sure all the nodes in your swarm run the same version of shoal. Otherwise, removal may not be effective and functionality of newly created ingress networks will be impaired.
Are you sure you want to continue?`

func runRemove(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	var failed []error
	for _, name := range in.Args {
		if n, err := api.NetworkInspect(ctx, name, network.InspectOptions{}); err == nil && n.Ingress {
			if yes, err := cli.Confirm(ingressWarning); err != nil || !yes {
				failed = append(failed, err)
				continue
			}
		}
		switch err := api.NetworkRemove(ctx, name); {
		case err == nil:
			fmt.Fprintln(cli.Out, name)
		case in.Bool("force") && errdefs.IsNotFound(err):
		default:
			failed = append(failed, err)
		}
	}
	return errors.Join(failed...)
}

func runPrune(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	if !in.Bool("force") {
		if yes, err := cli.Confirm("WARNING! This will remove all custom networks not used by at least one container or service.\nAre you sure you want to continue?"); err != nil ||
			!yes {
			return err
		}
	}
	report, err := api.NetworksPrune(ctx, in.Filters())
	if err != nil {
		return err
	}
	if len(report.NetworksDeleted) > 0 {
		fmt.Fprintln(cli.Out, "Deleted Networks:")
		for _, name := range report.NetworksDeleted {
			fmt.Fprintln(cli.Out, visible.Text(name))
		}
		fmt.Fprintln(cli.Out)
	}
	return nil
}

func runConnect(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	settings, err := spec.Endpoint(in.Set)
	if err != nil {
		return err
	}
	return api.NetworkConnect(ctx, in.Args[0], in.Args[1], settings)
}

func runDisconnect(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	return api.NetworkDisconnect(ctx, in.Args[0], in.Args[1], in.Bool("force"))
}
