package compose

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/service"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

func logsCommand() command.Spec {
	shared := service.LogsCommand().Flags
	return command.Spec{
		Name: "logs", Args: "[SERVICE...]", Usage: "Show the output of services, including that of replaced containers",
		Arity: command.AnyNumber, Run: runLogs,
		Flags: flags.Set{
			shared.Lookup("follow"), shared.Lookup("since"), shared.Lookup("until"), shared.Lookup("timestamps"),
			flags.Var("tail", "n", "string", "Number of lines to show from the end of the log of each replica", parseTail).WithDefault(`"all"`),
			indexFlag(),
			flags.Bool("no-color", "", "Do not print colors"),
			flags.Bool("no-log-prefix", "", "Do not print the names of containers"),
		},
		Examples: []command.Example{example("Follow a service, starting with its last 20 lines", "logs -f --tail 20 web")},
	}
}

func indexFlag() *flags.Flag { return flags.Uint("index", "Number of the replica, counted from 1") }

// parseTail returns "" for all lines, which Docker also understands by a negative number.
func parseTail(text string) (string, error) {
	switch n, err := strconv.Atoi(text); {
	case text == "all" || err == nil && n < 0:
		return "", nil
	case err != nil:
		return "", errors.New(`must be a number of lines, or "all"`)
	}
	return text, nil
}

func runLogs(ctx context.Context, cli *command.CLI, in command.Input) error {
	index := flags.Get[uint64](in.Set, "index")
	if index > 0 && len(in.Args) != 1 {
		return errors.New("--index requires one service to be selected")
	}
	_, services, err := openServices(ctx, cli, in, in.Args)
	if err != nil {
		return err
	}
	printer := newLogPrinter(cli, in)
	var names []string
	for _, s := range services {
		printer.learn(s)
		if index > uint64(len(s.containers)) {
			return fmt.Errorf("service %q has no container #%d", s.key, index)
		}
		if index > 0 {
			names = append(names, s.containers[index-1].logName())
		} else {
			names = append(names, s.Spec.Name)
		}
	}
	if len(names) == 0 {
		return nil // No names would mean the whole cluster.
	}
	params := endpoint.LogsParams{Names: names, Since: in.Text("since"), Until: in.Text("until"), Tail: in.Text("tail")}
	if params.Tail != "" {
		err = printTails(ctx, cli, params, tailNames(services, names, index), printer)
	}
	if err == nil && (params.Tail == "" || in.Bool("follow")) {
		// With --tail, the stream starts with the last lines again, which covers the time between the requests.
		params.Follow = in.Bool("follow")
		err = readLogs(ctx, cli, params, printer.request())
	}
	if ctx.Err() != nil {
		return command.ExitError{Code: exitInterrupted}
	}
	return err
}

// tailNames returns the sources whose last lines are shown. The cluster applies a tail to the merged log of each.
func tailNames(services []*deployed, names []string, index uint64) (sources []string) {
	if index > 0 {
		return names
	}
	for _, s := range services {
		if len(s.containers) < 2 {
			sources = append(sources, s.Spec.Name)
			continue
		}
		for _, c := range s.containers {
			sources = append(sources, c.logName())
		}
	}
	return sources
}

// maxNamesInURL keeps a request within the limit for the headers that managers forward.
const maxNamesInURL = 200

func printTails(ctx context.Context, cli *command.CLI, params endpoint.LogsParams, sources []string, printer *logPrinter) error {
	params.Separate = true
	for params.Names = range slices.Chunk(sources, maxNamesInURL) {
		if err := readLogs(ctx, cli, params, printer.request()); err != nil {
			return err
		}
	}
	return nil
}

// readLogs calls each for the lines of one request.
func readLogs(ctx context.Context, cli *command.CLI, params endpoint.LogsParams, each func(api.LogLine) error) error {
	response, err := cli.Cluster().Logs(ctx, params)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	for decoder := json.NewDecoder(response.Body); ; {
		var line api.LogLine
		switch err := decoder.Decode(&line); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("the connection to the manager was lost, so the log is incomplete: %w", err)
		case line.Stream == api.LogError:
			return errors.New(line.Text)
		}
		if err := each(line); err != nil {
			return err
		}
	}
}
