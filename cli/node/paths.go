package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/internal/doctor"
)

// paths is the managers' report on the network paths between nodes, with the nodes sorted by name and indexed
// by IP address.
type paths struct {
	api.ClusterPaths
	at map[netip.Addr]api.NodePaths
}

func askPaths(ctx context.Context, cli *command.CLI, params endpoint.PathsParams) (p paths, err error) {
	p.ClusterPaths, err = cli.Cluster().Paths(ctx, params)
	slices.SortStableFunc(p.Nodes, func(a, b api.NodePaths) int { return format.Naturally(a.Name, b.Name) })
	p.at = map[netip.Addr]api.NodePaths{}
	for _, n := range p.Nodes {
		p.at[n.Addr] = n
	}
	return p, err
}

func (p paths) describe(path api.Path) string {
	return path.Describe(cmp.Or(p.at[path.Via].Name, path.Via.String()))
}

// leaderPaths returns the network path from the leader to each node, by node ID. The result is empty if the
// swarm has no WireGuard network, or if the output format does not show paths.
func leaderPaths(ctx context.Context, cli *command.CLI, in command.Input) map[string]string {
	how := in.Text("format")
	if in.Bool("quiet") || how != "" && how != "table" && !strings.Contains(how, "Path") && !strings.Contains(how, "json") {
		return nil
	}
	p, err := askPaths(ctx, cli, endpoint.PathsParams{Leader: true})
	if err != nil {
		return nil // the node list is useful without paths, and --paths shows the error
	}
	out := map[string]string{}
	for _, leader := range p.Nodes {
		if leader.Status == nil {
			continue
		}
		out[leader.ID] = ""
		for _, n := range p.Nodes {
			if n.ID != leader.ID && !n.Down {
				out[n.ID] = string(api.PathIdle)
			}
		}
		for _, path := range leader.Status.Paths {
			if n, ok := p.at[path.To]; ok {
				out[n.ID] = p.describe(path) + doctor.Quality(path)
			}
		}
	}
	return out
}

var pathKinds = []string{string(api.PathDirect), string(api.PathTCP), string(api.PathRelay), string(api.PathNone)}

// runPaths runs "node ls --paths".
func runPaths(ctx context.Context, cli *command.CLI, in command.Input) error {
	if in.Bool("quiet") {
		return errors.New("--quiet cannot be combined with --paths: use --format instead")
	}
	which := in.Filters()
	kinds := which.Get("path")
	for _, kind := range kinds {
		if !slices.Contains(pathKinds, kind) {
			return fmt.Errorf("invalid filter 'path=%s': must be one of %s", kind, strings.Join(pathKinds, ", "))
		}
		which.Del("path", kind)
	}
	p, err := askPaths(ctx, cli, endpoint.PathsParams{Filters: which, Measure: true})
	if err != nil {
		return err
	}
	if len(p.Nodes) == 0 {
		return errors.New(`this swarm has no WireGuard network between its nodes, so all paths are direct: "shoal doctor" checks them`)
	}
	for _, n := range p.Nodes {
		if n.Error != "" {
			command.PrintWarning(cli.Err, visible.Text(n.Name+": "+n.Error))
		}
	}
	if !p.Measured {
		command.PrintWarning(cli.Err, "There are too many network paths to measure them all, so only paths in use are listed: select nodes with --filter.")
	}
	return cli.PrintTable(p.table(kinds), in.Text("format"))
}

// table returns one row for each pair of nodes, or two rows if the two directions use different network paths.
func (p paths) table(kinds []string) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"From": "FROM", "FromID": "FROM ID", "To": "TO", "ToID": "TO ID", "Path": "PATH", "Kind": "KIND", "Via": "VIA",
			"RTT": "ROUND TRIP", "Loss": "LOSS", "Endpoint": "ENDPOINT", "Narrow": "NARROW",
		},
		Default: "{{.From}}\t{{.To}}\t{{.Path}}\t{{.RTT}}\t{{.Loss}}\t{{.Endpoint}}",
	}
	type way struct {
		from, to, via netip.Addr
		kind          api.PathKind
	}
	listed := map[way]bool{}
	for _, from := range p.Nodes {
		if from.Status == nil {
			continue
		}
		own := slices.SortedStableFunc(slices.Values(from.Status.Paths), func(a, b api.Path) int { return format.Naturally(p.at[a.To].Name, p.at[b.To].Name) })
		for _, path := range own {
			to, known := p.at[path.To]
			if !known || listed[way{path.To, from.Addr, path.Via, path.Kind}] || len(kinds) > 0 && !slices.Contains(kinds, string(path.Kind)) {
				continue
			}
			listed[way{from.Addr, path.To, path.Via, path.Kind}] = true
			row := format.Row{
				"From": from.Name, "FromID": from.ID, "To": to.Name, "ToID": to.ID, "Path": p.describe(path), "Kind": string(path.Kind),
				"Via": p.at[path.Via].Name, "RTT": "", "Loss": "", "Endpoint": "", "Narrow": path.Narrow,
				"Raw": format.Raw{"RTTSeconds": format.If(path.RTT > 0, path.RTT.Seconds()), "LossPercent": format.If(path.RTT > 0, 100*path.Loss)},
			}
			if path.Narrow {
				row["Path"] = p.describe(path) + " (narrow)"
			}
			if path.RTT > 0 {
				row["RTT"], row["Loss"] = doctor.RoundTrip(path.RTT), doctor.Percent(path.Loss)
			}
			if path.Endpoint.IsValid() {
				row["Endpoint"] = path.Endpoint.String()
			}
			t.Rows = append(t.Rows, row)
		}
	}
	return t
}

// wireGuardInspectLines returns the WireGuard section of "node inspect --pretty", or nil if the swarm has no
// WireGuard network.
func wireGuardInspectLines(ctx context.Context, cli *command.CLI, nodeID string) (lines []string) {
	p, err := askPaths(ctx, cli, endpoint.PathsParams{Filters: filters.NewArgs(filters.Arg("id", nodeID))})
	i := slices.IndexFunc(p.Nodes, func(n api.NodePaths) bool { return n.ID == nodeID })
	if err != nil || i < 0 {
		return nil // the rest of the output is useful without the WireGuard section
	}
	n := p.Nodes[i]
	add := func(heading string, addrs []netip.AddrPort) {
		var texts []string
		for _, a := range addrs {
			texts = append(texts, a.String())
		}
		if len(texts) > 0 {
			lines = append(lines, heading+strings.Join(texts, ", "))
		}
	}
	lines = []string{"WireGuard Network:", " Address:\t\t" + n.Addr.String()}
	add(" TCP Endpoints:\t\t", n.Endpoints)
	if n.Status != nil {
		add(" UDP Endpoints:\t\t", n.Status.Local)
		add(" Seen At:\t\t", n.Status.Seen)
	}
	return lines
}
