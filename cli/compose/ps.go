package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/pkg/stringid"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/service"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

func psCommand() command.Spec {
	states := []string{stateCreated, stateRunning, stateRestarting, stateExited, "paused", "removing", "dead"}
	parseFilter := func(text string) (string, error) {
		state, isStatus := strings.CutPrefix(text, "status=")
		if !isStatus {
			return "", errors.New("must be status=STATE")
		}
		return flags.OneOf(states)(state)
	}
	return command.Spec{
		Name: "ps", Args: "[SERVICE...]", Usage: "List containers", Arity: command.AnyNumber, Run: runPS,
		Flags: flags.Set{
			flags.Bool("all", "a", "Also show containers that have not started or have exited, and one-off containers"),
			flags.Many("filter", "", "list", "Same as --status: status=STATE", parseFilter),
			flags.Text("format", "", format.Usage),
			command.NoTruncFlag(),
			flags.Bool("orphans", "", "Include the services that the Compose files do not define").WithDefault("true"),
			flags.Bool("quiet", "q", "Only display container IDs"),
			flags.Bool("services", "", "Only display the names of services"),
			flags.Many("status", "", "list", "Show only containers in this state: created, running, restarting or exited", flags.OneOf(states)),
		},
		Examples: []command.Example{example("List the running containers", "ps"), example("Print one JSON object per container", "ps -a --format json")},
	}
}

func runPS(ctx context.Context, cli *command.CLI, in command.Input) error {
	p, services, err := openServices(ctx, cli, in, in.Args)
	if err != nil {
		return err
	}
	if len(in.Args) == 0 && (in.Bool("orphans") || !in.Changed("orphans")) {
		services = p.services
	}
	states := slices.Concat(in.List("status"), in.List("filter"))
	showsAll := in.Bool("all") || len(states) > 0
	if !showsAll {
		states = []string{stateRunning, stateRestarting}
	}
	table := containerTable()
	nodes := service.NewResolver(cli, false)
	var ids, keys []string
	for _, s := range services {
		for _, c := range slices.Concat(s.containers, s.oneOffs) {
			if c.state == stateCreated && c.Status.Err != "" {
				cli.Warnf("%s has not started: %s", c.name, c.Status.Err)
			}
			if len(states) > 0 && !slices.Contains(states, c.state) || c.index == 0 && !showsAll {
				continue
			}
			row := containerRow(p.Stack, s, c, !in.Bool("no-trunc"))
			row["Node"] = nodes.Node(ctx, c.NodeID)
			table.Rows = append(table.Rows, row)
			ids, keys = append(ids, c.id()), append(keys, s.key)
		}
	}
	switch {
	case in.Bool("quiet"):
		return printLines(cli, ids)
	case in.Bool("services"):
		return printLines(cli, slices.Compact(keys))
	}
	return cli.PrintTable(table, in.Text("format"))
}

func containerTable() format.Table {
	return format.Table{
		Headers: map[string]string{
			"ID": "CONTAINER ID", "Name": "NAME", "Names": "NAMES", "Project": "PROJECT", "Service": "SERVICE", "Image": "IMAGE",
			"Command": "COMMAND", "CreatedAt": "CREATED AT", "RunningFor": "CREATED", "Ports": "PORTS", "Publishers": "PUBLISHERS",
			"State": "STATE", "Status": "STATUS", "Health": "HEALTH", "ExitCode": "EXIT CODE", "Labels": "LABELS", "Mounts": "MOUNTS",
			"LocalVolumes": "LOCAL VOLUMES", "Networks": "NETWORKS", "Size": "SIZE", "Node": "NODE",
		},
		Default:  "{{.Name}}\t{{.Image}}\t{{.Command}}\t{{.Service}}\t{{.RunningFor}}\t{{.Status}}\t{{.Ports}}\t{{.Node}}",
		Optional: []string{"Command", "RunningFor", "Image"},
	}
}

// commandWidth is the width to which Docker shortens the column COMMAND.
const commandWidth = 20

func containerRow(stack string, s *deployed, c container, truncates bool) format.Row {
	spec := c.spec()
	id, image, words := c.id(), spec.Image, strings.Join(slices.Concat(spec.Command, spec.Args), " ")
	if truncates {
		id, words = stringid.TruncateID(id), format.Shorten(words, commandWidth)
		image, _, _ = strings.Cut(image, "@")
	}
	var labels, mounts, networks, ports []string
	for _, key := range slices.Sorted(maps.Keys(spec.Labels)) {
		labels = append(labels, key+"="+spec.Labels[key])
	}
	for _, m := range spec.Mounts {
		mounts = append(mounts, m.Source)
	}
	for _, n := range c.NetworksAttachments {
		if !n.Network.Spec.Ingress {
			networks = append(networks, n.Network.Spec.Name)
		}
	}
	publishers := publishersOf(s, c)
	for _, r := range portRuns(publishers) {
		address := net.JoinHostPort(r.HostIPs[0].String(), r.PublishedRange().String())
		ports = append(ports, fmt.Sprintf("%s->%s/%s", address, r.TargetRange(), r.Protocol))
	}
	volumes := filter(spec.Mounts, func(m mount.Mount) bool { return m.Type == mount.TypeVolume })
	return format.Row{
		"ID": id, "Name": c.name, "Names": c.name, "Project": stack, "Service": s.key, "Image": image, "Command": strconv.Quote(words),
		"CreatedAt": c.CreatedAt.Local().Truncate(time.Second).String(), "RunningFor": format.Ago(c.CreatedAt),
		"Ports": strings.Join(ports, ", "), "Publishers": publishers,
		"State": c.state, "Status": c.status(time.Now()), "Health": c.health(), "ExitCode": c.exitCode,
		"Labels": strings.Join(labels, ","), "Mounts": strings.Join(mounts, ","), "LocalVolumes": strconv.Itoa(len(volumes)),
		"Networks": strings.Join(networks, ","), "Size": "0B",
	}
}

// publisher is a published port, with the fields of Compose's JSON.
type publisher struct {
	URL                       string
	TargetPort, PublishedPort uint32
	Protocol                  string
}

func (p publisher) address() string {
	return net.JoinHostPort(p.URL, strconv.Itoa(int(p.PublishedPort)))
}

// portRuns returns one item for each range of published ports on one IP address.
func portRuns(publishers []publisher) []api.PortRun {
	ports := make([]api.Port, len(publishers))
	for i, p := range publishers {
		hostIP, _ := netip.ParseAddr(p.URL) // publishersOf has written the address.
		ports[i] = api.Port{Protocol: p.Protocol, Target: uint16(p.TargetPort), Published: uint16(p.PublishedPort), HostIPs: []netip.Addr{hostIP}}
	}
	return api.RunsOf(ports)
}

func publishersOf(s *deployed, c container) []publisher {
	publishers := []publisher{}
	if c.state != stateRunning {
		return publishers
	}
	// Only the task knows the number that its node has chosen for a port in host mode.
	ingress := filter(s.Endpoint.Ports, func(p swarm.PortConfig) bool { return p.PublishMode != swarm.PortConfigPublishModeHost })
	labels := s.Spec.Labels
	if c.index == 0 { // A one-off container has only its own ports.
		ingress, labels = nil, c.Labels
	}
	bound := api.HostIPsOf(labels)
	for _, port := range slices.Concat(ingress, c.Status.PortStatus.Ports) {
		p := publisher{URL: "0.0.0.0", TargetPort: port.TargetPort, PublishedPort: port.PublishedPort, Protocol: cmp.Or(string(port.Protocol), "tcp")}
		addresses := bound.Of(p.Protocol, uint16(p.PublishedPort))
		if len(addresses) == 0 {
			publishers = append(publishers, p)
		}
		for _, address := range addresses {
			p.URL = address.String()
			publishers = append(publishers, p)
		}
	}
	return slices.Compact(publishers)
}

func portCommand() command.Spec {
	return command.Spec{
		Name: "port", Args: "SERVICE PRIVATE_PORT", Usage: "Print the published port for a port of a container", Arity: command.Two, Run: runPort,
		Flags:    flags.Set{indexFlag(), flags.Text("protocol", "", "tcp or udp").WithDefault("tcp")},
		Examples: []command.Example{example("Find the port that the cluster has chosen", "port web 80")},
	}
}

func runPort(ctx context.Context, cli *command.CLI, in command.Input) error {
	port, err := strconv.ParseUint(in.Args[1], 10, 16)
	if err != nil {
		return fmt.Errorf("invalid port %q: must be a number up to 65535", in.Args[1])
	}
	p, err := openProject(ctx, cli, in)
	if err != nil {
		return err
	}
	c, err := p.container(in.Args[0], flags.Get[uint64](in.Set, "index"))
	if err != nil {
		return err
	}
	protocol := strings.ToLower(cmp.Or(in.Text("protocol"), "tcp"))
	var others []string
	for _, published := range publishersOf(p.find(c.service), c) {
		if uint64(published.TargetPort) == port && published.Protocol == protocol {
			return printLines(cli, []string{published.address()})
		}
		others = append(others, fmt.Sprintf("%d/%s", published.TargetPort, published.Protocol))
	}
	return fmt.Errorf("no port %d/%s for container %s: %s", port, protocol, c.name, cmp.Or(strings.Join(others, ", "), "it publishes none"))
}
