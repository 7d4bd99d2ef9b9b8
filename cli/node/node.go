// Package node has the commands for nodes: their state, their tasks, and their resource usage.
package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/maintenance"
	"github.com/shoal-cluster/shoal/cli/service"
	"github.com/shoal-cluster/shoal/cli/spec"
	"github.com/shoal-cluster/shoal/cli/volume"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// Commands returns the subcommands of "shoal node".
func Commands() []command.Spec {
	list := append(command.ListFlags(), flags.Bool("paths", "", "List the network paths between the nodes of a WireGuard network"))
	update := flags.Set{
		flags.Text("availability", "", `Availability of the node ("active", "pause", "drain")`),
		flags.Many("label-add", "", "list", `Add or update a node label ("key=value")`, spec.ParseLabel),
		flags.List("label-rm", "", "Remove a node label if exists"),
		flags.Bool("move-volumes", "", "With --availability drain, first move the node's volumes to other nodes; with =false, their services stop"),
		flags.Text("role", "", `Role of the node ("worker", "manager")`),
		flags.Bool("wait", "", "With --availability drain, wait until the node is empty and its services run on other nodes"),
	}
	remove := flags.Set{
		flags.Bool("drain", "", "First move the node's tasks and data to other nodes, demote it, and make it leave"),
		flags.Bool("force", "f", "Force remove a node from the swarm"),
	}
	return []command.Spec{
		{
			Name:     "demote",
			Args:     "NODE [NODE...]",
			Usage:    "Demote one or more nodes from manager in the swarm",
			Arity:    command.AtLeastOne,
			Run:      runSetRole(swarm.NodeRoleWorker),
			Examples: demoteExamples,
		},
		{
			Name:     "inspect",
			Args:     "self|NODE [NODE...]",
			Usage:    "Display detailed information on one or more nodes",
			Flags:    command.InspectFlags(),
			Arity:    command.AtLeastOne,
			Run:      command.Connected(runInspect),
			Examples: inspectExamples,
		},
		{
			Name: "ls", Aliases: []string{"list"}, Usage: "List nodes in the swarm", Flags: list, Arity: command.None, Run: command.Connected(runList),
			Examples: listExamples,
		},
		maintenance.RebootCommand(),
		{
			Name:     "promote",
			Args:     "NODE [NODE...]",
			Usage:    "Promote one or more nodes to manager in the swarm",
			Arity:    command.AtLeastOne,
			Run:      runSetRole(swarm.NodeRoleManager),
			Examples: promoteExamples,
		},
		{
			Name:     "ps",
			Args:     "[NODE...]",
			Usage:    "List tasks running on one or more nodes, defaults to current node",
			Flags:    service.TaskFlags(),
			Arity:    command.AnyNumber,
			Run:      command.Connected(runTasks),
			Examples: tasksExamples,
		},
		{
			Name: "rm", Aliases: []string{"remove"}, Args: "NODE [NODE...]", Usage: "Remove one or more nodes from the swarm",
			Flags: remove, Arity: command.AtLeastOne, Run: command.Connected(runRemove),
			Examples: removeExamples,
		},
		{Name: "update", Args: "NODE", Usage: "Update a node", Flags: update, Arity: command.One, Run: runUpdate, Examples: updateExamples},
	}
}

func runList(ctx context.Context, cli *command.CLI, client command.API, in command.Input) error {
	if in.Filters().Contains("path") && !in.Bool("paths") {
		return errors.New("the filter 'path' needs --paths")
	}
	if in.Bool("paths") {
		return runPaths(ctx, cli, in)
	}
	listed, err := client.NodeList(ctx, swarm.NodeListOptions{Filters: in.Filters()})
	if err != nil {
		return err
	}
	nodes := withVersions(ctx, cli, in, listed)
	var info system.Info
	if len(nodes) > 0 && !in.Bool("quiet") {
		if info, err = client.Info(ctx); err != nil {
			return err
		}
	}
	slices.SortStableFunc(nodes, func(a, b api.NodeWithReason) int {
		return format.Naturally(a.Description.Hostname, b.Description.Hostname)
	})
	held, err := addresses(ctx, cli, info)
	if err != nil {
		return err
	}
	return cli.PrintTable(table(nodes, info, held, leaderPaths(ctx, cli, in)), command.ListFormat(in, "{{.ID}}"))
}

// addresses returns the floating IPs that each node holds, by node ID.
func addresses(ctx context.Context, cli *command.CLI, info system.Info) (map[string][]string, error) {
	if c := info.Swarm.Cluster; c == nil || c.Spec.Labels[api.AddressesLabel] == "" {
		return nil, nil
	}
	all, err := cli.Cluster().FloatingIPs(ctx)
	if err != nil {
		return nil, err
	}
	held := map[string][]string{}
	for _, a := range all {
		if a.Held {
			addr, _, _ := strings.Cut(a.Address, "/")
			held[a.NodeID] = append(held[a.NodeID], addr)
		}
	}
	return held, nil
}

// table builds the node list. The columns for shoal's version, floating IPs, network paths and warnings appear only if they
// have values, because Docker has no such columns.
func table(nodes []api.NodeWithReason, info system.Info, held map[string][]string, paths map[string]string) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"ID": "ID", "Hostname": "HOSTNAME", "Status": "STATUS", "Availability": "AVAILABILITY",
			"ManagerStatus": "MANAGER STATUS", "TLSStatus": "TLS STATUS", "EngineVersion": "ENGINE VERSION", "Self": "", "Addresses": "ADDRESSES", "Path": "PATH",
			"Warnings": "WARNINGS", "ShoalVersion": "SHOAL VERSION",
		},
		Default:  "{{.ID}} {{if .Self}}*{{else}} {{end}}\t{{.Hostname}}\t{{.Status}}\t{{.Availability}}\t{{.ManagerStatus}}\t{{.EngineVersion}}",
		Optional: []string{"EngineVersion", "ID", "ShoalVersion"}, Wrapped: "Warnings",
	}
	if slices.ContainsFunc(nodes, func(n api.NodeWithReason) bool { return n.ShoalVersion != "" }) {
		t.Default += "\t{{.ShoalVersion}}"
	}
	if len(held) > 0 {
		t.Default += "\t{{.Addresses}}"
	}
	if len(paths) > 0 {
		t.Default += "\t{{.Path}}"
	}
	if slices.ContainsFunc(nodes, func(n api.NodeWithReason) bool { return warnings(n.Node) != "" }) {
		t.Default += "\t{{.Warnings}}"
	}
	for _, n := range nodes {
		manager := ""
		if m := n.ManagerStatus; m != nil {
			manager = format.Title(m.Reachability)
			if m.Leader {
				manager = "Leader"
			}
		}
		t.Rows = append(t.Rows, format.Row{
			"ID": n.ID, "Hostname": n.Description.Hostname, "Status": format.Title(n.Status.State),
			"Availability": format.Title(n.Spec.Availability), "ManagerStatus": manager,
			"TLSStatus": tlsStatus(n.Node, info), "EngineVersion": n.Description.Engine.EngineVersion, "Self": n.ID == info.Swarm.NodeID && n.ID != "",
			"Addresses": strings.Join(held[n.ID], ","), "Path": paths[n.ID], "Warnings": warnings(n.Node),
			"ShoalVersion": n.ShoalVersion,
		})
	}
	return t
}

// warnings returns the problems of a node whose status is Ready, such as "flapping".
func warnings(n swarm.Node) string {
	return strings.Join(api.NodeStatusReason(n.Status, nil).Warnings, ",")
}

// tlsStatus shows which nodes still need a new certificate while the root CA is rotated.
func tlsStatus(n swarm.Node, info system.Info) string {
	cluster := info.Swarm.Cluster
	switch have := n.Description.TLSInfo; {
	case cluster == nil || cluster.TLSInfo.TrustRoot == "" || have.TrustRoot == "":
		return "Unknown"
	case have.TrustRoot == cluster.TLSInfo.TrustRoot &&
		string(have.CertIssuerPublicKey) == string(cluster.TLSInfo.CertIssuerPublicKey) &&
		string(have.CertIssuerSubject) == string(cluster.TLSInfo.CertIssuerSubject):
		return "Ready"
	}
	return "Needs Rotation"
}

func runInspect(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	return cli.Inspect(in, func(name string) (format.Object, error) {
		id, err := cli.NodeID(ctx, name)
		if err != nil {
			return format.Object{}, err
		}
		node, raw, err := api.NodeInspectWithRaw(ctx, id)
		return format.Object{Value: node, Raw: raw}, err
	}, func(object any) error {
		node := object.(swarm.Node)
		return printNode(cli.Out, node, wireGuardInspectLines(ctx, cli, node.ID))
	})
}

func runTasks(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	names := in.Args
	if len(names) == 0 {
		names = []string{"self"}
	}
	which := in.Filters()
	var failed []error
	found := false
	for _, name := range names {
		id, err := cli.NodeID(ctx, name)
		if err == nil {
			var node swarm.Node
			if node, _, err = api.NodeInspectWithRaw(ctx, id); err == nil {
				which.Add("node", node.ID)
				found = true
			}
		}
		if err != nil {
			failed = append(failed, err)
		}
	}
	if found {
		tasks, err := api.TaskList(ctx, swarm.TaskListOptions{Filters: which})
		if err != nil {
			return errors.Join(append(failed, err)...)
		}
		if err := service.PrintTasks(ctx, cli, in, tasks, true); err != nil {
			return err
		}
	}
	return errors.Join(failed...)
}

func runRemove(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	return cli.Each(in.Args, func(name string) error {
		if in.Bool("drain") {
			return retire(ctx, cli, name, in.Bool("force"))
		}
		warnings := volume.RemovalWarnings(ctx, cli, name)
		if err := api.NodeRemove(ctx, name, swarm.NodeRemoveOptions{Force: in.Bool("force")}); err != nil {
			return err
		}
		for _, warning := range warnings {
			cli.Warnf("%s", warning)
		}
		return nil
	})
}

func runSetRole(role swarm.NodeRole) func(context.Context, *command.CLI, command.Input) error {
	return func(ctx context.Context, cli *command.CLI, in command.Input) error {
		m, err := cli.Manage()
		if err != nil {
			return err
		}
		for _, name := range in.Args {
			message, err := m.SetRole(ctx, name, role)
			if err != nil {
				return err
			}
			fmt.Fprintln(cli.Out, message)
		}
		if role == swarm.NodeRoleManager {
			cli.CheckForLostManagers(ctx, cli.Client, liveNodeIDs(ctx, cli, in.Args)...)
		}
		return nil
	}
}

// liveNodeIDs returns the IDs of the named nodes that are not down, as far as they can be read.
func liveNodeIDs(ctx context.Context, cli *command.CLI, names []string) (ids []string) {
	for _, name := range names {
		if n, _, err := cli.Client.NodeInspectWithRaw(ctx, name); err == nil && n.Status.State != swarm.NodeStateDown {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

func runUpdate(ctx context.Context, cli *command.CLI, in command.Input) error {
	m, err := cli.Manage()
	if err != nil {
		return err
	}
	displaced, movesData, err := beforeDrain(ctx, cli, m, in)
	if err != nil {
		return err
	}
	node, err := m.ChangeNode(ctx, in.Args[0], func(n *swarm.NodeSpec) (bool, error) {
		if err := applyFlags(in.Set, n); err != nil {
			return false, err
		}
		if in.Bool("wait") && n.Availability != swarm.NodeAvailabilityDrain {
			return false, errors.New("--wait applies only when draining a node: add --availability drain")
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	for _, label := range in.List("label-add") {
		key, value, _ := strings.Cut(label, "=")
		if err := api.UnknownNodeSetting(map[string]string{key: value}); err != nil {
			cli.Warnf("%v", err)
		}
		if err := api.CheckNodeSettings(map[string]string{key: value}); err != nil {
			cli.Warnf("%v; the label is stored, but has no effect", err)
		}
	}
	fmt.Fprintln(cli.Out, in.Args[0])
	if !in.Bool("wait") {
		return nil
	}
	if err := awaitDrain(ctx, cli, node, displaced); err != nil || !movesData {
		return err
	}
	return awaitDrainedData(ctx, cli, node)
}

// applyFlags applies the flags of node update to a node's spec.
func applyFlags(f flags.Set, n *swarm.NodeSpec) error {
	if f.Changed("role") {
		n.Role = swarm.NodeRole(f.Text("role"))
	}
	if f.Changed("availability") {
		n.Availability = swarm.NodeAvailability(f.Text("availability"))
	}
	if !f.AnyChanged("label-add", "label-rm") {
		return nil
	}
	labels := map[string]string{}
	for key, value := range n.Labels {
		labels[key] = value
	}
	for _, label := range f.List("label-add") {
		key, value, _ := strings.Cut(label, "=")
		labels[key] = value
	}
	for _, key := range f.List("label-rm") {
		if _, ok := labels[key]; !ok {
			return fmt.Errorf("key %s doesn't exist in node's labels", key)
		}
		delete(labels, key)
	}
	n.Labels = labels
	return nil
}
