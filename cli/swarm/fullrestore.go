package swarm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/service/health"
)

func restoreFlags() flags.Set {
	return command.BackupTargetFlags(
		flags.Text("stack", "", "Restore only this stack, into the running cluster"),
		flags.Text("as", "", "Restore the stack as an isolated copy with this name"),
		flags.List("allow", "", "Allow the copy its routes, ports, schedules or outbound connections"),
		command.AtFlag(),
		flags.Text("history", "", `Restore from the history with this ID, if several clusters have saved backups (see "shoal backup ls TARGET")`),
		flags.Bool("dry-run", "", "Show which volumes and services would be replaced, and change nothing"),
		command.ResultFormatFlag(),
		limitFlag(),
		flags.Text("advertise-addr", "", `Advertised address (format: "<ip|interface>[:port]")`),
		flags.Text("data-path-addr", "", `Address or interface to use for data path traffic (format: "<ip|interface>")`),
		flags.Bool("force", "f", "Restore even if the cluster in the backup is running, and take over its nodes; with --stack, replace the stack"),
		flags.Var("listen-addr", "", "node-addr", `Listen address (format: "<ip|interface>[:port]")`, command.NodeAddress).WithDefault(command.DefaultListenAddr),
	)
}

func restoreAll(ctx context.Context, cli *command.CLI, in command.Input, isInCluster bool, result *restoreResult) (err error) {
	r := api.RestoreRequest{Stack: in.Text("stack"), As: in.Text("as"), Force: in.Bool("force"), Limit: flags.Get[uint64](in.Set, "limit")}
	for _, list := range in.List("allow") {
		r.Allow = append(r.Allow, strings.Split(list, ",")...)
	}
	if in.Changed("stack") && r.Stack == "" || in.Changed("as") && r.As == "" {
		return errors.New("--stack and --as need the name of a stack")
	}
	r.History = in.Text("history")
	if in.Changed("history") && r.History == "" {
		return errors.New(`--history is empty: name an ID from "shoal backup ls TARGET"`)
	}
	if in.Changed("at") {
		if r.At, r.Backup, err = health.ParseAt(in.Text("at"), time.Now()); err != nil {
			return err
		}
	}
	if r.FullBackupAccess, err = readAccess(cli, in, false); err != nil {
		return err
	}
	if in.Bool("dry-run") {
		return planRestore(ctx, cli, r, isInCluster, result)
	}
	status, planNotes, err := startRestore(ctx, cli, restoreParams(in), r, isInCluster)
	if err != nil {
		return suggestAddress(err)
	}
	status.Notes = withNotes(planNotes, status.Notes)
	result.set(status)
	id := status.ID
	err = watchProgress(ctx, cli, "The restore continues in the background: repeat the command to wait for it.", func() (api.Progress, bool, error) {
		status, err = cli.Cluster().RestoreStatus(ctx, id)
		return status.Progress, status.Phase == api.RestoreEnded, err
	})
	if err != nil {
		return err
	}
	status.Notes = withNotes(planNotes, status.Notes)
	result.set(status)
	if l := cli.Login(); l != nil && r.Stack == "" && len(status.Problems) == 0 {
		_ = l.FinishRestore(time.Now()) // After a failure, the record only expires later.
	}
	return showRestore(ctx, cli, r, status)
}

// startRestore shows the backup or the moment that a request selects, and then starts to restore exactly that one. It also
// returns the notes of the plan, because a request with an ID gets no notes about the choice.
func startRestore(
	ctx context.Context, cli *command.CLI, params endpoint.RestoreParams, r api.RestoreRequest, isInCluster bool,
) (status api.RestoreStatus, planNotes []string, err error) {
	plan, planErr := readPlan(ctx, cli.Cluster(), r, isInCluster)
	// A restore of this cluster that has just ended has no plan, but a repeated command gets its result.
	mayBeRepetition := isInCluster && r.Stack == ""
	if planErr != nil && !mayBeRepetition {
		return status, nil, planErr
	}
	r.Backup = cmp.Or(plan.Backup, r.Backup)
	isAnnounced := planErr == nil && (r.Force || !plan.NeedsForce)
	if isAnnounced {
		announceRestore(cli, plan.Backup, plan.SavedAt, plan.Volumes)
	}
	if isInCluster {
		status, err = cli.Cluster().StartRestore(ctx, r)
	}
	if !isInCluster || api.ReasonOf(err).Code == api.ReasonClusterEmpty {
		if planErr != nil {
			return status, nil, planErr
		}
		status, err = cli.Cluster().RestoreCluster(ctx, params, r)
	}
	if err == nil && !isAnnounced {
		announceRestore(cli, status.Backup, status.SavedAt, status.Volumes)
	}
	return status, plan.Notes, err
}

func announceRestore(cli *command.CLI, id string, at time.Time, volumes []api.RestoredVolume) {
	_, _ = fmt.Fprintln(cli.Err, "Restoring "+health.NameBackupIn(id, at, time.Local))
	for _, v := range volumes {
		_, _ = fmt.Fprintln(cli.Err, "  "+describeRestoredVolume(id, v))
	}
}

// withNotes returns the notes of a plan, followed by the other notes of its restore.
func withNotes(planned, notes []string) []string {
	return slices.Concat(planned, slices.DeleteFunc(slices.Clone(notes), func(note string) bool { return slices.Contains(planned, note) }))
}

func showRestore(ctx context.Context, cli *command.CLI, r api.RestoreRequest, s api.RestoreStatus) error {
	var p format.Page
	for _, note := range s.Notes {
		p.Line("Note: %s", note)
	}
	switch {
	case len(s.Problems) > 0:
	case r.As != "":
		p.Line("Stack %s is up, as a copy of %s.", r.As, r.Stack)
		p.Line(`It is isolated (routes, ports, schedules, outbound): lift a restriction as in "shoal stack allow %s routes".`, r.As)
	case r.Stack != "":
		p.Line("Stack %s is restored, and up.", r.Stack)
	default:
		p.Line("The cluster is restored, with this node as its only manager. All services are up. Stacks: %s", cmp.Or(strings.Join(s.Stacks, ", "), "none"))
	}
	if r.Stack == "" {
		describeDNS(ctx, cli, &p)
		describeFloatingIPs(ctx, cli.Cluster(), &p)
	}
	if err := p.Flush(cli.Out); err != nil || len(s.Problems) == 0 {
		return err
	}
	return fmt.Errorf("the restore is incomplete:\n  %s\nremove the cause and repeat the command, or choose another backup with --at",
		strings.Join(s.Problems, "\n  "))
}

// describeDNS lists the DNS records that must lead to a restored cluster. It is only advice, so it ignores errors.
func describeDNS(ctx context.Context, cli *command.CLI, p *format.Page) {
	routes, _ := cli.Cluster().HTTPRoutes(ctx)
	info, _ := cli.Client.Info(ctx)
	addr, _ := netip.ParseAddr(info.Swarm.NodeAddr)
	if names := hostNames(routes); len(names) > 0 {
		kind, note := "A", ""
		if addr.Is6() {
			kind = "AAAA"
		}
		if !api.Public(addr) {
			note = ", or to the public address that leads to it"
		}
		p.Line("Point these DNS records to this server%s:", note)
		for _, name := range names {
			p.Line("  %s.  %s  %s", name, kind, addr)
		}
	}
	services, _ := cli.Client.ServiceList(ctx, swarm.ServiceListOptions{})
	if slices.ContainsFunc(services, func(s swarm.Service) bool { return len(s.Endpoint.Ports) > 0 }) {
		p.Line("Clients of published ports now have to connect to %s.", addr)
	}
}

// describeFloatingIPs names the floating IPs that a restored cluster cannot use. Like describeDNS, it ignores errors.
func describeFloatingIPs(ctx context.Context, cluster *client.Client, p *format.Page) {
	floating, _ := cluster.FloatingIPs(ctx)
	for _, ip := range floating {
		if !ip.Held && ip.Problem != "" {
			p.Line(`The floating IP %s does not work on this server. "shoal doctor" says why, and how to replace it.`, ip.Address)
		}
	}
}

var (
	hostMatcher = lazyregexp.New(`\bHost(?:SNI)?\(([^)]*)\)`)
	quotedName  = lazyregexp.New("[`\"]([^`\"]+)[`\"]")
)

// hostNames returns the domain names in the rules of routes.
func hostNames(routes []api.HTTPRoute) (names []string) {
	for _, route := range routes {
		for _, matcher := range hostMatcher().FindAllStringSubmatch(route.Rule, -1) {
			for _, quoted := range quotedName().FindAllStringSubmatch(matcher[1], -1) {
				name := quoted[1]
				if _, err := netip.ParseAddr(name); err != nil && strings.Contains(name, ".") && !strings.HasSuffix(name, ".localhost") {
					names = append(names, name)
				}
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
