package service

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/task/logstream"
)

// LogsCommand returns "shoal logs".
func LogsCommand() command.Spec {
	return command.Spec{
		Name: "logs", Args: "[STACK|SERVICE|TASK...]", Usage: "Show and search the logs of stacks, services and tasks, including removed tasks",
		Arity: command.AnyNumber, Run: runSearchLogs, Targets: command.AllArguments,
		Flags: flags.Set{
			flags.Bool("access", "", "Show the HTTP requests to the services, with status, duration, task and request ID, instead of their output"),
			flags.Bool("follow", "f", "Follow log output"),
			flags.Var("format", "", "string", "Output format: text, or json for one object per line", flags.OneOf([]string{"text", "json"})),
			flags.Var("grep", "", "regexp", "Show only the lines that match a regular expression; a request ID also finds its HTTP request", parseGrep),
			flags.Bool("ignore-case", "i", "Ignore upper and lower case in --grep"),
			flags.Var("min-duration", "", "duration", "Show only the HTTP requests that took at least this long, such as 500ms", parseMinDuration),
			flags.List("node", "", "Show only the logs of tasks on this node, or the HTTP requests that it received"),
			flags.Text("path", "", "Show only the HTTP requests whose path starts with this text"),
			flags.Bool("raw", "", "Show the lines unchanged, without the names of their tasks"),
			flags.Var("since", "", "time", "Show the lines since a time, such as 2026-01-02T13:23:37Z, or 42m or 2d ago", parseLogTime),
			flags.List("status", "", "Show only the HTTP requests with this status, such as 404 or 5xx"),
			flags.Var("tail", "n", "string", "Number of matching lines to show from the end of the merged log", parseTail).WithDefault(`"all"`),
			flags.Bool("timestamps", "t", "Show timestamps"),
			flags.Var("until", "", "time", "Show the lines up to a time, written as for --since", parseLogTime),
		},
		Examples: []command.Example{
			{Purpose: "Follow all services of a stack, starting with the last 20 lines", Command: "shoal logs -f --tail 20 shop"},
			{Purpose: "Search the last two days of a service", Command: "shoal logs --since 2d -i --grep 'panic|fatal' shop_web"},
			{Purpose: "List the failed HTTP requests of the last hour", Command: "shoal logs --access --status 5xx --since 1h shop"},
			{Purpose: "Show a request with the lines that mention its ID", Command: "shoal logs --grep 7f3a9c0e51b24d6f8a1c2e4b6d8f0a13 shop"},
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

func parseMinDuration(text string) (string, error) {
	if d, err := parse.Duration(text); err != nil || d < 0 {
		return "", errors.New("must be a duration such as 500ms or 2s")
	}
	return text, nil
}

// showsRequests reports whether the user has asked for the access log. Each of its filters does.
func showsRequests(in command.Input) bool {
	return in.Bool("access") || in.AnyChanged("status", "path", "min-duration")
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
		Access: showsRequests(in), Statuses: in.List("status"), Path: in.Text("path"), MinDuration: in.Text("min-duration"),
	}
	if in.Bool("ignore-case") {
		if params.Grep == "" {
			return errors.New("--ignore-case needs --grep")
		}
		params.Grep = "(?i)" + params.Grep
	}
	response, err := cli.Cluster().Logs(ctx, params)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	p := &logPrinter{cli: cli, in: in, out: bufio.NewWriter(visible.Raw(cli.Out)), prefixes: map[string]string{}}
	err = p.printAll(bufio.NewReaderSize(response.Body, 64<<10))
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
	prefixes map[string]string // by the result of logTaskName
	width    int               // the length of the longest name so far
}

// logBatchBytes limits how far the printer reads ahead to align the names of tasks.
const logBatchBytes = 1 << 20

// receivedLine is a log line with the JSON that it was decoded from.
type receivedLine struct {
	api.LogLine
	raw []byte
}

func (p *logPrinter) printAll(body *bufio.Reader) error {
	for {
		lines, more, readErr := p.readBatch(body)
		if err := cmp.Or(p.printBatch(lines), readErr); err != nil || !more {
			return err
		}
	}
}

// readBatch returns the lines that have arrived. It waits for the rest of a tail, which the manager sends all at once.
func (p *logPrinter) readBatch(body *bufio.Reader) (lines []receivedLine, more bool, err error) {
	isTail := cmp.Or(p.in.Text("tail"), "all") != "all" && !p.in.Bool("follow")
	for size := 0; size < logBatchBytes; {
		raw, err := body.ReadBytes('\n')
		if errors.Is(err, io.EOF) && len(raw) == 0 {
			return lines, false, nil
		}
		if err != nil {
			return lines, false, fmt.Errorf("the connection to the manager was lost, so the log is incomplete: %w", err)
		}
		var line api.LogLine
		if err := json.Unmarshal(raw, &line); err != nil {
			return lines, false, fmt.Errorf("read the log: %w", err)
		}
		if line.Stream == api.LogError {
			return lines, false, errors.New(line.Text)
		}
		if isOutput := line.Stream == api.LogStdout || line.Stream == api.LogStderr; isOutput && showsRequests(p.in) {
			return nil, false, errors.New(`the manager's version of shoal does not support --access: upgrade it, or use "shoal service logs --access"`)
		}
		lines = append(lines, receivedLine{line, raw})
		size += len(raw)
		if !isTail && body.Buffered() == 0 {
			break
		}
	}
	return lines, true, nil
}

func (p *logPrinter) printBatch(lines []receivedLine) (err error) {
	for _, line := range lines {
		if line.Stream != api.LogGap {
			p.width = max(p.width, len(logTaskName(line.LogLine)))
		}
	}
	isJSON := p.in.Text("format") == "json"
	// A task's control codes could erase or forge the lines of other tasks.
	escapes := !p.in.Bool("raw") && command.IsTerminal(p.cli.Out)
	for _, line := range lines {
		switch {
		case isJSON:
			_, err = p.out.Write(line.raw)
		case line.Stream == api.LogGap:
			err = p.out.Flush()
			p.cli.Warnf("%s", visible.Text(line.Text))
		case escapes:
			_, err = p.out.WriteString(p.prefix(line.LogLine) + visible.WithColors(line.Text) + "\n")
		default:
			_, err = p.out.WriteString(p.prefix(line.LogLine) + line.Text + "\n")
		}
		if err != nil {
			return err
		}
	}
	return p.out.Flush()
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
	name := logTaskName(line)
	if _, ok := p.prefixes[name]; !ok {
		p.prefixes[name] = prefixColors[len(p.prefixes)%len(prefixColors)].Paint(p.cli.Out, name)
	}
	return text + p.prefixes[name] + strings.Repeat(" ", p.width-len(name)) + " | "
}

// logTaskName leaves out what an HTTP request does not have: a task, or the node of a task that was removed.
func logTaskName(line api.LogLine) string {
	name := line.Task
	if _, place, _ := strings.Cut(strings.TrimPrefix(name, line.Service), "."); len(place) >= len(line.TaskID) {
		name = line.Service // The task is named after the ID of its node.
	}
	if line.TaskID != "" {
		name += "." + line.TaskID[:min(6, len(line.TaskID))]
	}
	if line.Node != "" {
		name += "@" + line.Node
	}
	return name
}
