package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/pkg/stdcopy"
	"github.com/docker/docker/pkg/stringid"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/suggest"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

func logsFlags() flags.Set {
	return flags.Set{
		flags.Bool("access", "", "Show the HTTP requests that the reverse proxy on all nodes routed to the service, instead of the output of its tasks"),
		flags.Bool("details", "", "Show extra details provided to logs"),
		flags.Bool("follow", "f", "Follow log output"),
		flags.Text("format", "", "Format of the access log (common, combined, json); requires --access").WithDefault("common"),
		flags.Bool("no-resolve", "", "Do not map IDs to Names in output"),
		flags.Bool("no-task-ids", "", "Do not include task IDs in output"),
		flags.Bool("no-trunc", "", "Do not truncate output"),
		flags.Bool("raw", "", "Do not neatly format logs"),
		flags.Text("since", "", `Show logs since timestamp (e.g. "2013-01-02T13:23:37Z") or relative (e.g. "42m" for 42 minutes)`),
		flags.Text("tail", "n", "Number of lines to show from the end of the logs").WithDefault(`"all"`),
		flags.Bool("timestamps", "t", "Show timestamps"),
	}
}

// logSource is the service or task whose logs are requested.
type logSource struct {
	id   string
	task bool
	tty  bool
	// widest is the number of digits in the highest slot number. It is used to align the log prefixes of all tasks.
	widest int
}

func runLogs(ctx context.Context, cli *command.CLI, in command.Input) error {
	if in.Bool("access") {
		return runAccessLogs(ctx, cli, in)
	}
	if in.Text("format") != "" {
		return errors.New("--format needs --access")
	}
	api, err := cli.API()
	if err != nil {
		return err
	}
	source, err := findLogSource(ctx, cli, in.Args[0])
	if err != nil {
		return err
	}
	raw := in.Bool("raw")
	options := container.LogsOptions{
		ShowStdout: true, ShowStderr: true, Timestamps: in.Bool("timestamps"), Follow: in.Bool("follow"),
		Since: parse.WithoutDays(in.Text("since")),
		Tail:  cmp.Or(in.Text("tail"), "all"),
		// Log details are needed to tell which task wrote each line.
		Details: in.Bool("details") || !raw,
	}
	ask := api.ServiceLogs
	if source.task {
		ask = api.TaskLogs
	}
	body, err := ask(ctx, source.id, options)
	if err != nil {
		return err
	}
	defer body.Close()

	stdout, stderr := visible.Raw(cli.Out), visible.Raw(cli.Err)
	if source.tty {
		if !raw {
			return errors.New("tty service logs only supported with --raw")
		}
		_, err = io.Copy(stdout, body)
	} else {
		if !raw {
			names := &logNames{Resolver: NewResolver(cli, in.Bool("no-resolve")), ctx: ctx, in: in, widest: source.widest}
			stdout = &logWriter{out: stdout, names: names, in: in}
			stderr = &logWriter{out: stderr, names: names, in: in}
		}
		_, err = stdcopy.StdCopy(stdout, stderr, body)
	}
	if ctx.Err() != nil {
		return command.ExitError{Code: 130, Msg: ""} // An interrupt (Ctrl-C) is the normal way to stop --follow, so print no error.
	}
	return err
}

// findLogSource looks up a service by name or ID. If there is no such service, it looks up a task.
func findLogSource(ctx context.Context, cli *command.CLI, name string) (logSource, error) {
	service, _, err := cli.Client.ServiceInspectWithRaw(ctx, name, swarm.ServiceInspectOptions{})
	if err == nil {
		source := logSource{id: name, tty: UsesTTY(service.Spec.TaskTemplate), widest: 1}
		if r := service.Spec.Mode.Replicated; r != nil && r.Replicas != nil {
			source.widest = len(strconv.FormatUint(*r.Replicas, 10))
		}
		return source, nil
	}
	if !errdefs.IsNotFound(err) {
		return logSource{}, err
	}
	task, _, err := cli.Client.TaskInspectWithRaw(ctx, name)
	switch {
	case errdefs.IsNotFound(err):
		return logSource{}, suggest.UnknownService(name, fmt.Errorf("no such task or service: %s", name))
	case err != nil:
		return logSource{}, err
	}
	return logSource{id: name, task: true, tty: UsesTTY(task.Spec), widest: len(strconv.Itoa(task.Slot))}, nil
}

// UsesTTY reports whether tasks write to a terminal. The logs of such tasks are a raw stream rather than
// multiplexed stdout and stderr frames.
func UsesTTY(t swarm.TaskSpec) bool { return t.ContainerSpec != nil && t.ContainerSpec.TTY }

// logWriter prefixes each log line with the name of the task that wrote it. The rest of the line is left unchanged.
type logWriter struct {
	out   io.Writer
	names *logNames
	in    command.Input
}

// Write expects exactly one complete log line, because the daemon sends one line per frame.
func (w *logWriter) Write(line []byte) (int, error) {
	text, err := w.format(string(line))
	if err != nil {
		return 0, err
	}
	if _, err := io.WriteString(w.out, text); err != nil {
		return 0, err
	}
	return len(line), nil
}

func (w *logWriter) format(line string) (string, error) {
	var out strings.Builder
	rest := line
	if w.in.Bool("timestamps") {
		stamp, after, ok := strings.Cut(rest, " ")
		if !ok {
			return "", fmt.Errorf("invalid log line: %q has no timestamp", line)
		}
		out.WriteString(stamp + " ")
		rest = after
	}
	encoded, message, ok := strings.Cut(rest, " ")
	if !ok {
		return "", fmt.Errorf("invalid log line: %q does not identify the task that wrote it", line)
	}
	from, err := parseDetails(encoded)
	if err != nil {
		return "", fmt.Errorf("invalid log line %q: %w", line, err)
	}
	out.WriteString(visible.Text(w.names.prefix(from["com.docker.swarm.service.id"], from["com.docker.swarm.node.id"], from["com.docker.swarm.task.id"])))
	out.WriteString("    | ")
	if w.in.Bool("details") {
		for _, key := range []string{"com.docker.swarm.service.id", "com.docker.swarm.node.id", "com.docker.swarm.task.id"} {
			delete(from, key)
		}
		out.WriteString(visible.Text(details(from)) + " ")
	}
	out.WriteString(message)
	return out.String(), nil
}

func parseDetails(encoded string) (map[string]string, error) {
	out := map[string]string{}
	for _, pair := range strings.Split(encoded, ",") {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, fmt.Errorf("log detail %q is not in the form key=value", pair)
		}
		k, err := url.QueryUnescape(key)
		if err != nil {
			return nil, err
		}
		v, err := url.QueryUnescape(value)
		if err != nil {
			return nil, err
		}
		out[k] = v
	}
	return out, nil
}

func details(d map[string]string) string {
	var list []string
	for key, value := range d {
		list = append(list, key+"="+value)
	}
	slices.Sort(list)
	return strings.Join(list, ",")
}

// logNames builds the prefix of a task's log lines, such as web.1.abc@host. The prefix is padded to match the
// longest slot number.
type logNames struct {
	*Resolver
	ctx    context.Context
	in     command.Input
	widest int
	cache  map[string]string
}

func (n *logNames) prefix(serviceID, nodeID, taskID string) string {
	if text, ok := n.cache[taskID]; ok {
		return text
	}
	slot, known := "0", false
	if task, _, err := n.cli.Client.TaskInspectWithRaw(n.ctx, taskID); err == nil {
		slot, known = cmp.Or(task.Labels[api.OneOffLabel], strconv.Itoa(task.Slot)), true
		if nodeID == "" {
			nodeID = task.NodeID
		}
	}
	text := n.service(n.ctx, serviceID)
	if known {
		text += "." + slot
	}
	if !n.in.Bool("no-task-ids") {
		if n.in.Bool("no-trunc") {
			text += "." + taskID
		} else {
			text += "." + stringid.TruncateID(taskID)
		}
	}
	text += "@" + n.Node(n.ctx, nodeID)
	text += strings.Repeat(" ", max(n.widest-len(slot), 0))
	if n.cache == nil {
		n.cache = map[string]string{}
	}
	n.cache[taskID] = text
	return text
}

// runAccessLogs prints the HTTP access log of a service. It also prints warnings about nodes that do not respond.
func runAccessLogs(ctx context.Context, cli *command.CLI, in command.Input) error {
	for _, name := range []string{"details", "no-resolve", "no-task-ids", "no-trunc", "raw", "timestamps"} {
		if in.Bool(name) {
			return fmt.Errorf("--%s applies only to the output of tasks and cannot be combined with --access", name)
		}
	}
	q := endpoint.AccessLogParams{
		Tail:   cmp.Or(in.Text("tail"), "all"),
		Format: cmp.Or(in.Text("format"), "common"),
		Follow: in.Bool("follow"),
	}
	if text := in.Text("since"); text != "" {
		since, err := parse.Timestamp(text, time.Now()) // The --since value is interpreted with this machine's clock and time zone.
		if err != nil {
			return fmt.Errorf("invalid value for --since: %w", err)
		}
		q.Since = since
	}
	response, err := cli.Cluster().AccessLog(ctx, in.Args[0], q)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	out := cli.Out
	if q.Format == "json" {
		out = visible.Raw(out)
	}
	_, err = stdcopy.StdCopy(out, cli.Err, response.Body)
	if err != nil {
		if text, ok := strings.CutPrefix(err.Error(), "error from daemon in stream: "); ok {
			return errors.New(text)
		}
	}
	switch {
	case ctx.Err() != nil:
		return command.ExitError{Code: 130, Msg: ""} // An interrupt (Ctrl-C) is the normal way to stop --follow, so print no error.
	case errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("the manager that was sending the access log has stopped: "+
			"run the command again, with --since to see the requests that you missed: %w", err)
	}
	return err
}
