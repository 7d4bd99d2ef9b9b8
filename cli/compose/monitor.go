package compose

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/docker/docker/pkg/stringid"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/service"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// This file has the commands that show the processes of containers and their resource usage.

func topCommand() command.Spec {
	return command.Spec{
		Name: "top", Args: "[SERVICE...]", Usage: "List the processes of the running containers", Arity: command.AnyNumber, Run: runTop,
		Examples: []command.Example{example("List the processes of a service", "top web")},
	}
}

func runTop(ctx context.Context, cli *command.CLI, in command.Input) error {
	p, err := openProject(ctx, cli, in)
	if err != nil {
		return err
	}
	services, err := p.named(in.Args)
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(cli.Out, 0, 0, 2, ' ', 0)
	writeRow := func(service, index string, cells []string) {
		fmt.Fprint(w, visible.Text(service), "\t", index)
		for _, cell := range cells {
			fmt.Fprint(w, "\t", visible.Text(cell))
		}
		fmt.Fprintln(w)
	}
	var failed error
	var header string
	for _, s := range services {
		for _, c := range s.running() {
			found, err := service.Processes(ctx, cli, c.ID)
			if err != nil {
				failed = errors.Join(failed, fmt.Errorf("%s: %w", c.name, err))
				continue
			}
			if titles := strings.Join(found.Titles, " "); titles != header { // The columns depend on the node's ps.
				header = titles
				writeRow("SERVICE", "#", found.Titles)
			}
			for _, process := range found.Processes {
				writeRow(s.key, strconv.Itoa(c.index), process)
			}
		}
	}
	return errors.Join(w.Flush(), failed)
}

func statsCommand() command.Spec {
	return command.Spec{
		Name: "stats", Args: "[SERVICE]", Usage: "Show the live resource usage of containers", Arity: command.Arity{Max: 1}, Run: runStats,
		Flags: flags.Set{
			flags.Bool("all", "a", "Also show containers that are not running"),
			flags.Text("format", "", format.Usage),
			flags.Bool("no-stream", "", "Print the usage once"),
			command.NoTruncFlag(),
		},
		Examples: []command.Example{example("Print the usage once", "stats --no-stream")},
	}
}

// statsInterval is the time over which the usage of the processors is averaged.
const statsInterval = 2 * time.Second

// samples has the counters of tasks at one time, by task ID.
type samples struct {
	at     time.Time
	byTask map[string]api.TaskSample
}

func runStats(ctx context.Context, cli *command.CLI, in command.Input) error {
	p, err := openProject(ctx, cli, in)
	if err != nil {
		return err
	}
	var before samples
	for {
		services, err := p.named(in.Args)
		if err != nil {
			return err
		}
		now, err := takeSamples(ctx, cli, services)
		if err != nil {
			return asComposeError(ctx, err)
		}
		if !before.at.IsZero() {
			if !in.Bool("no-stream") && command.IsTerminal(cli.Out) {
				fmt.Fprint(visible.Raw(cli.Out), "\x1b[H\x1b[2J") // Clear the screen.
			}
			if err := cli.PrintTable(statsTable(in, services, before, now), in.Text("format")); err != nil || in.Bool("no-stream") {
				return err
			}
		}
		before = now
		notify.Sleep(ctx, statsInterval) // The next call reports an interrupt.
		if err := p.refreshDuringWait(ctx, cli.Cluster().Changes()); err != nil {
			return err
		}
	}
}

func takeSamples(ctx context.Context, cli *command.CLI, services []*deployed) (samples, error) {
	var params endpoint.ServiceFilter
	if len(services) == 1 {
		params.Service = services[0].ID
	}
	usage, err := cli.Cluster().Usage(ctx, params)
	taken := samples{at: time.Now(), byTask: map[string]api.TaskSample{}}
	for _, t := range usage.Tasks {
		if t.Usage != nil {
			taken.byTask[t.ID] = *t.Usage
		}
	}
	return taken, err
}

func statsTable(in command.Input, services []*deployed, before, now samples) format.Table {
	table := format.Table{
		Headers: map[string]string{
			"ID": "CONTAINER ID", "Container": "CONTAINER", "Name": "NAME", "CPUPerc": "CPU %", "MemUsage": "MEM USAGE / LIMIT",
			"MemPerc": "MEM %", "NetIO": "NET I/O", "BlockIO": "BLOCK I/O", "PIDs": "PIDS",
		},
		Default: "{{.ID}}\t{{.Name}}\t{{.CPUPerc}}\t{{.MemUsage}}\t{{.MemPerc}}\t{{.NetIO}}\t{{.BlockIO}}\t{{.PIDs}}",
	}
	pair := func(a, b uint64) string {
		return units.HumanSizeWithPrecision(float64(a), 3) + " / " + units.HumanSizeWithPrecision(float64(b), 3)
	}
	for _, s := range services {
		for _, c := range filter(s.containers, func(c container) bool { return c.state == stateRunning || in.Bool("all") }) {
			id := c.id()
			if !in.Bool("no-trunc") {
				id = stringid.TruncateID(id)
			}
			row := format.Row{
				"ID": id, "Container": c.id(), "Name": c.name,
				"CPUPerc": "--", "MemUsage": "-- / --", "MemPerc": "--", "NetIO": "--", "BlockIO": "--", "PIDs": "--",
			}
			table.Rows = append(table.Rows, row)
			sample, isKnown := now.byTask[c.ID]
			if !isKnown {
				continue
			}
			if earlier, ok := before.byTask[c.ID]; ok {
				row["CPUPerc"] = fmt.Sprintf("%.2f%%", 100*max(0, sample.CPUSeconds-earlier.CPUSeconds)/now.at.Sub(before.at).Seconds())
			}
			row["MemUsage"] = units.BytesSize(float64(sample.Memory)) + " / " + units.BytesSize(float64(sample.MemoryLimit))
			row["MemPerc"] = fmt.Sprintf("%.2f%%", 100*float64(sample.Memory)/float64(max(1, sample.MemoryLimit)))
			row["NetIO"], row["BlockIO"] = pair(sample.Received, sample.Sent), pair(sample.BlockRead, sample.BlockWritten)
			row["PIDs"] = strconv.FormatUint(sample.Processes, 10)
		}
	}
	return table
}
