// Package swarm implements the commands that initialize, join, update and leave a cluster, and the commands
// for cluster backups.
package swarm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/maintenance"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// Commands returns the subcommands of "shoal swarm".
func Commands() []command.Spec {
	return append([]command.Spec{
		{Name: "ca", Usage: "Display and rotate the root CA", Flags: caFlags(), Arity: command.None, Run: command.Connected(runCA), Examples: caExamples},
		{Name: "init", Usage: "Initialize a swarm", Flags: initFlags(), Arity: command.None, Run: runInit, Examples: initExamples},
		{
			Name: "join", Args: "HOST:PORT", Usage: "Join a swarm as a node and/or manager", Flags: joinFlags(), Arity: command.One, Run: runJoin,
			Examples: joinExamples,
		},
		{
			Name: "join-token", Args: "(worker|manager)", Usage: "Manage join tokens", Arity: command.One, Run: runJoinToken,
			Flags:    joinTokenFlags(),
			Examples: joinTokenExamples,
		},
		{
			Name: "leave", Usage: "Leave the swarm", Arity: command.None, Run: command.Connected(runLeave),
			Flags:    flags.Set{flags.Bool("force", "f", "Force this node to leave the swarm, ignoring warnings")},
			Examples: leaveExamples,
		},
		reconnectCommand(),
		maintenance.StatusCommand(),
		maintenance.UpgradeCommand(),
		{
			Name: "update", Usage: "Update the swarm", Flags: updateFlags(), Arity: command.None, Flagged: true, Run: command.Connected(runUpdate),
			Examples: updateExamples,
		},
	}, lockCommands()...)
}

func memberFlags() flags.Set {
	return flags.Set{
		flags.Text("advertise-addr", "", `Advertised address (format: "<ip|interface>[:port]")`),
		flags.Var("availability", "", "string", `Availability of the node ("active", "pause", "drain")`, availability).WithDefault(`"active"`),
		flags.Text("data-path-addr", "", `Address or interface to use for data path traffic (format: "<ip|interface>")`),
		flags.Var("listen-addr", "", "node-addr", `Listen address (format: "<ip|interface>[:port]")`, command.NodeAddress).WithDefault(command.DefaultListenAddr),
	}
}

func joinFlags() flags.Set {
	return append(memberFlags(), flags.Text("token", "", "Token for entry into the swarm"))
}

func initFlags() flags.Set {
	return append(
		append(memberFlags(), wireGuardFlags()...),
		flags.Bool("autolock", "", "Enable manager autolocking (requiring an unlock key to start a stopped manager)"),
		flags.Duration("cert-expiry", "Validity period for node certificates (ns|us|ms|s|m|h)").WithDefault("2160h0m0s"),
		flags.Var(
			"data-path-port",
			"",
			"uint32",
			"Port number to use for data path traffic (1024 - 49151). If no value is set or is set to 0, the default port (4789) is used.",
			port,
		),
		flags.Many("default-addr-pool", "", "ipNetSlice", "default address pool in CIDR format", subnet),
		flags.Uint("default-addr-pool-mask-length", "default address pool subnet mask length").WithDefault("24"),
		flags.Duration("dispatcher-heartbeat", "Dispatcher heartbeat period (ns|us|ms|s|m|h)").WithDefault("5s"),
		externalCAFlag(),
		flags.Bool("force-new-cluster", "", "Force create a new cluster from current state"),
		privateSourceFlag(),
		flags.Uint("max-snapshots", "Number of additional Raft snapshots to retain"),
		downAfterFlag(),
		flags.Uint("snapshot-interval", "Number of log entries between Raft snapshots").WithDefault("10000"),
		flags.Int("task-history-limit", "Task history retention limit").WithDefault("5"),
	)
}

func privateSourceFlag() *flags.Flag {
	return flags.Bool("http-private-source", "", "Make the built-in reverse proxy connect to tasks from the private range "+
		api.PrivateSourceRange.String()+" instead of 169.254.64.0/18 (true|false)")
}

// initRequest builds the API request from the flags of swarm init. The server uses defaults for the values
// that are not set.
func initRequest(f flags.Set) (swarm.InitRequest, error) {
	r := swarm.InitRequest{
		ListenAddr:       cmp.Or(f.Text("listen-addr"), command.DefaultListenAddr),
		AdvertiseAddr:    f.Text("advertise-addr"),
		DataPathAddr:     f.Text("data-path-addr"),
		DataPathPort:     flags.Get[uint32](f, "data-path-port"),
		ForceNewCluster:  f.Bool("force-new-cluster"),
		AutoLockManagers: f.Bool("autolock"),
		Availability:     swarm.NodeAvailability(f.Text("availability")),
		DefaultAddrPool:  []string{},
		SubnetSize:       24,
	}
	for _, pool := range flags.Get[[][]string](f, "default-addr-pool") {
		r.DefaultAddrPool = append(r.DefaultAddrPool, pool...)
	}
	if f.Changed("default-addr-pool-mask-length") {
		length := flags.Get[uint64](f, "default-addr-pool-mask-length")
		if length > 32 {
			return r, fmt.Errorf("invalid default-addr-pool-mask-length %d: must be at most 32", length)
		}
		r.SubnetSize = uint32(length)
	}
	applyFlags(f, &r.Spec)
	r.Spec.EncryptionConfig.AutoLockManagers = r.AutoLockManagers
	return r, nil
}

// applyFlags applies the flags that set fields of the swarm's spec.
func applyFlags(f flags.Set, s *swarm.Spec) {
	if f.Changed("task-history-limit") {
		limit := flags.Get[int64](f, "task-history-limit")
		s.Orchestration.TaskHistoryRetentionLimit = &limit
	}
	if f.Changed("dispatcher-heartbeat") {
		s.Dispatcher.HeartbeatPeriod = flags.Get[time.Duration](f, "dispatcher-heartbeat")
	}
	if f.Changed("http-private-source") {
		setLabel(s, api.PrivateSourceLabel, strconv.FormatBool(f.Bool("http-private-source")))
	}
	if declinesWireGuard(f) {
		setLabel(s, api.WireGuardLabel, "false")
	}
	if f.Changed("node-down-after") {
		setLabel(s, api.DownAfterLabel, f.Text("node-down-after"))
	}
	if f.Changed("cert-expiry") {
		s.CAConfig.NodeCertExpiry = flags.Get[time.Duration](f, "cert-expiry")
	}
	if f.Changed("external-ca") {
		s.CAConfig.ExternalCAs = flags.Get[[]*swarm.ExternalCA](f, "external-ca")
	}
	if f.Changed("max-snapshots") {
		keep := flags.Get[uint64](f, "max-snapshots")
		s.Raft.KeepOldSnapshots = &keep
	}
	if f.Changed("snapshot-interval") {
		s.Raft.SnapshotInterval = flags.Get[uint64](f, "snapshot-interval")
	}
}

func runInit(ctx context.Context, cli *command.CLI, in command.Input) error {
	request, err := initRequest(in.Set)
	if err != nil {
		return err
	}
	network, err := wireGuard(in.Set)
	if err != nil {
		return err
	}
	if request.ForceNewCluster {
		if err := cli.RefuseLastLogin("--force-new-cluster"); err != nil {
			return err
		}
	}
	if err := cli.EnsureDaemon(ctx); err != nil {
		return err
	}
	id, err := initSwarm(ctx, cli, request, network)
	if err != nil {
		return suggestAddress(err)
	}
	fmt.Fprintf(cli.Out, "Swarm initialized: current node (%s) is now a manager.\n\n", id)
	if err := printJoinCommand(ctx, cli, id, "worker"); err != nil {
		return err
	}
	fmt.Fprint(cli.Out, "To add a manager to this swarm, run 'shoal swarm join-token manager' and follow the instructions.\n")
	if network != nil || !request.ForceNewCluster {
		if err := explainWireGuard(ctx, cli, id); err != nil {
			return err
		}
	}
	if !request.AutoLockManagers {
		return nil
	}
	return showUnlockKey(ctx, cli)
}

func runJoin(ctx context.Context, cli *command.CLI, in command.Input) error {
	if err := cli.EnsureDaemon(ctx); err != nil {
		return err
	}
	api, err := cli.API()
	if err != nil {
		return err
	}
	err = api.SwarmJoin(ctx, swarm.JoinRequest{
		ListenAddr:    cmp.Or(in.Text("listen-addr"), command.DefaultListenAddr),
		AdvertiseAddr: in.Text("advertise-addr"),
		DataPathAddr:  in.Text("data-path-addr"),
		RemoteAddrs:   []string{in.Args[0]},
		JoinToken:     in.Text("token"),
		Availability:  swarm.NodeAvailability(in.Text("availability")),
	})
	if err != nil {
		return err
	}
	info, err := api.Info(ctx)
	if err != nil {
		return err
	}
	role := "worker"
	if info.Swarm.ControlAvailable {
		role = "manager"
	}
	fmt.Fprintf(cli.Out, "This node joined a swarm as a %s.\n", role)
	if info.Swarm.ControlAvailable {
		cli.CheckForLostManagers(ctx, api, info.Swarm.NodeID)
	}
	return nil
}

func runLeave(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	if in.Bool("force") {
		warnOfQuorum(ctx, cli, api)
	}
	if err := api.SwarmLeave(ctx, in.Bool("force")); err != nil {
		return err
	}
	fmt.Fprintln(cli.Out, "Node left the swarm.")
	return nil
}

// warnOfQuorum warns if the other managers would lose quorum when this manager leaves. If the nodes cannot be
// listed, quorum is already lost and no warning is printed.
func warnOfQuorum(ctx context.Context, cli *command.CLI, api *client.Client) {
	info, err := api.Info(ctx)
	if err != nil || !info.Swarm.ControlAvailable {
		return
	}
	nodes, err := api.NodeList(ctx, swarm.NodeListOptions{})
	if err != nil {
		return
	}
	others, reachable := 0, 0
	for _, n := range nodes {
		if n.ID == info.Swarm.NodeID || n.ManagerStatus == nil {
			continue
		}
		others++
		if n.ManagerStatus.Reachability == swarm.ReachabilityReachable {
			reachable++
		}
	}
	if needed := others/2 + 1; others > 0 && reachable < needed {
		cli.Warnf("the swarm has no quorum without this manager: "+
			"of the %d other managers, %d can be reached and %d are needed. "+
			"The only way to recover is to run \"shoal swarm init --force-new-cluster\" on one of the remaining managers.", others, reachable, needed)
	}
}

func runJoinToken(ctx context.Context, cli *command.CLI, in command.Input) error {
	role := in.Args[0]
	if role != "worker" && role != "manager" {
		return fmt.Errorf("unknown role %s", role)
	}
	api, err := cli.API()
	if err != nil {
		return err
	}
	if in.AnyChanged(extraTokenFlags...) {
		return runExtraToken(ctx, cli, in)
	}
	if in.Bool("rotate") {
		revoked := validTokens(ctx, cli, role)
		rotate := swarm.UpdateFlags{RotateWorkerToken: role == "worker", RotateManagerToken: role == "manager"}
		if _, err := changeCluster(ctx, api, rotate, func(*swarm.Spec) error { return nil }); err != nil {
			return err
		}
		if len(revoked) > 0 {
			fmt.Fprintf(cli.Err, "These additional join tokens were also revoked: %s\n", strings.Join(revoked, ", "))
		}
		if !in.Bool("quiet") {
			fmt.Fprintf(cli.Out, "Successfully rotated %s join token.\n\n", role)
		}
	}
	if in.Bool("quiet") {
		cluster, err := api.SwarmInspect(ctx)
		if err != nil {
			return err
		}
		if token(cluster, role) == "" {
			return errNoJoinTokens
		}
		fmt.Fprintln(cli.Out, token(cluster, role))
		return nil
	}
	if _, err := api.SwarmInspect(ctx); err != nil {
		// Inspect the swarm first, because on a node that is not a manager this gives a clearer error than /info.
		return err
	}
	info, err := api.Info(ctx)
	if err != nil {
		return err
	}
	return printJoinCommand(ctx, cli, info.Swarm.NodeID, role)
}

var errNoJoinTokens = errors.New("only administrators can see join tokens: ask an administrator for the command that adds a node")

func token(cluster swarm.Swarm, role string) string {
	if role == "manager" {
		return cluster.JoinTokens.Manager
	}
	return cluster.JoinTokens.Worker
}

func availability(s string) (string, error) {
	switch s {
	case "active", "pause", "drain":
		return s, nil
	}
	return "", errors.New("invalid availability, only active, pause and drain are supported")
}

func port(s string) (uint32, error) {
	n, err := strconv.ParseUint(s, 10, 16)
	if err != nil {
		return 0, errors.New("must be a port from 1024 to 49151, or 0 for the default")
	}
	return uint32(n), nil
}
