package service

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cluster/api"
	"shoal/cluster/client"
	"shoal/cluster/endpoint"
	"shoal/cluster/lib/logstream"
	"shoal/cluster/lib/parse"
	"shoal/cluster/lib/visible"
)

// LogsCommand returns "shoal logs".
func LogsCommand() command.Spec {
	return command.Spec{
		Name: "logs", Args: "[STACK|SERVICE|TASK...]", Usage: "Show and search the logs of stacks, services and tasks, including removed tasks",
		Arity: command.AnyNumber, Run: runSearchLogs,
		Flags: flags.Set{
			flags.Bool("follow", "f", "Follow log output"),
			flags.Var("format", "", "string", "Output format: text, or json for one object per line", flags.OneOf([]string{"text", "json"})),
			flags.Var("grep", "", "regexp", "Show only the lines that match a regular expression", parseGrep),
			flags.Bool("ignore-case", "i", "Ignore upper and lower case in --grep"),
			flags.List("node", "", "Show only the logs of tasks on this node"),
			flags.Bool("raw", "", "Show the lines without the names of their tasks"),
			flags.Var("since", "", "time", "Show the lines since a time, such as 2026-01-02T13:23:37Z, or 42m or 2d ago", parseLogTime),
			flags.Var("tail", "n", "string", "Number of matching lines to show from the end of the merged log", parseTail).WithDefault(`"all"`),
			flags.Bool("timestamps", "t", "Show timestamps"),
			flags.Var("until", "", "time", "Show the lines up to a time, written as for --since", parseLogTime),
		},
		Examples: []command.Example{
			{Purpose: "Follow all services of a stack, starting with the last 20 lines", Command: "shoal logs -f --tail 20 shop"},
			{Purpose: "Search the last two days of a service", Command: "shoal logs --since 2d -i --grep 'panic|fatal' shop_web"},
			{Purpose: "Show what all services on one node wrote during an hour", Command: "shoal logs -t --node worker1 --since 3h --until 2h"},
		},
	}
}

func parseGrep(pattern string) (string, error) {
	_, err := logstream.NewGrep(pattern)
	return pattern, err
}

// parseLogTime uses this machine's clock and time zone.
func parseLogTime(text string) (string, error) {
	at, err := parse.Timestamp(text, time.Now())
	if err != nil {
		return "", errors.New("must be a duration such as 42m or 2d, or a time such as 2026-01-02T13:23:37Z")
	}
	return at, nil
}

func parseTail(text string) (string, error) {
	if n, err := strconv.Atoi(text); text != "all" && (err != nil || n < 0) {
		return "", errors.New(`must be a number of lines, or "all"`)
	}
	return text, nil
}

func runSearchLogs(ctx context.Context, cli *command.CLI, in command.Input) error {
	params := endpoint.LogsParams{
		Names: in.Args, Nodes: flags.Get[[]string](in.Set, "node"), Grep: in.Text("grep"),
		Tail: in.Text("tail"), Since: in.Text("since"), Until: in.Text("until"), Follow: in.Bool("follow"),
	}
	if in.Bool("ignore-case") {
		if params.Grep == "" {
			return errors.New("--ignore-case needs --grep")
		}
		params.Grep = "(?i)" + params.Grep
	}
	response, err := cli.Cluster().Logs(ctx, params)
	if client.IsUnknownEndpoint(err) {
		return errors.New(`a manager runs an older version of shoal, which does not store logs: upgrade the managers, or use "shoal service logs SERVICE"`)
	}
	if err != nil {
		return err
	}
	defer response.Body.Close()
	p := &logPrinter{cli: cli, in: in, out: bufio.NewWriter(visible.Raw(cli.Out)), prefixes: map[string]string{}}
	err = errors.Join(p.printAll(bufio.NewReaderSize(response.Body, 64<<10)), p.out.Flush())
	if ctx.Err() != nil {
		return command.ExitError{Code: 130} // An interrupt (Ctrl-C) is the normal way to stop --follow, so print no error.
	}
	return err
}

// logPrinter prints both streams of tasks to standard output, so that a pipe gets all lines, and gaps to standard error.
type logPrinter struct {
	cli      *command.CLI
	in       command.Input
	out      *bufio.Writer
	prefixes map[string]string // by task ID
	width    int               // the length of the longest name so far
}

func (p *logPrinter) printAll(body *bufio.Reader) error {
	isJSON := p.in.Text("format") == "json"
	for {
		raw, err := body.ReadBytes('\n')
		if errors.Is(err, io.EOF) && len(raw) == 0 {
			return nil
		}
		if err != nil {
			return fmt.Errorf("the connection to the manager was lost, so the log is incomplete: %w", err)
		}
		var line api.LogLine
		if err := json.Unmarshal(raw, &line); err != nil {
			return fmt.Errorf("read the log: %w", err)
		}
		switch {
		case line.Stream == api.LogError:
			return errors.New(line.Text)
		case isJSON:
			_, err = p.out.Write(raw)
		case line.Stream == api.LogGap:
			err = p.out.Flush()
			p.cli.Warnf("%s", visible.Text(line.Text))
		default:
			_, err = p.out.WriteString(p.prefix(line) + line.Text + "\n")
		}
		if err == nil && body.Buffered() == 0 {
			err = p.out.Flush()
		}
		if err != nil {
			return err
		}
	}
}

// prefixColors leaves out red, which would look like an error.
var prefixColors = []command.Color{"36", "32", "35", "34", "33", "96", "92", "95", "94", "93"}

// prefix returns a text such as "web.1.k3j9x2@node1 | ". The part before the @ is a valid argument of the command.
func (p *logPrinter) prefix(line api.LogLine) (text string) {
	if p.in.Bool("timestamps") {
		text = line.Time.UTC().Format(logstream.TimeLayout) + " "
	}
	if p.in.Bool("raw") {
		return text
	}
	task := line.Task
	if _, place, _ := strings.Cut(strings.TrimPrefix(task, line.Service), "."); len(place) >= len(line.TaskID) {
		task = line.Service // The task is named after the ID of its node.
	}
	name := task + "." + line.TaskID[:min(6, len(line.TaskID))] + "@" + line.Node
	if _, ok := p.prefixes[line.TaskID]; !ok {
		p.prefixes[line.TaskID] = prefixColors[len(p.prefixes)%len(prefixColors)].Paint(p.cli.Out, name)
	}
	p.width = max(p.width, len(name))
	return text + p.prefixes[line.TaskID] + strings.Repeat(" ", p.width-len(name)) + " | "
}
