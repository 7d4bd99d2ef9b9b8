package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/health"
)

// logSource is a log to read, either a service's log or a task's log.
type logSource struct {
	service, task string // Either the service ID or the task ID is set.
	format        logFormat
}

// logSources is the set of logs that a query selects.
type logSources struct {
	list  []logSource
	tasks int
	of    []string // of holds the IDs of the selected services.
	note  string   // note tells the user how many logs were omitted.
}

func taskLog(id string) logSource {
	return logSource{task: id, format: framed}
}

// logOverview returns the cluster overview, which is needed to select logs and to label them with names.
func (v *visit) logOverview() (all api.Overview, err error) {
	r, err := v.rights()
	if err != nil {
		return all, err
	}
	if !r.May("read service") {
		return all, errdefs.ErrPermissionDenied.WithMessage("You do not have permission to read services, which is required to view logs.")
	}
	return v.cluster.Overview(v.Context(), endpoint.ServiceFilter{})
}

// logSources returns the logs that a query selects. If there are too many, services with problems are
// preferred, followed by the most recently changed services.
func (v *visit) logSources(q logQuery, all []api.ServiceOverview) (out logSources, err error) {
	if q.Task != "" && !q.Requests {
		return logSources{list: []logSource{taskLog(q.Task)}, tasks: 1}, nil
	}
	var chosen []api.ServiceOverview
	for _, s := range all {
		if s.Name == q.Service || q.Service == "" && (q.Stack == "" || s.Stack == q.Stack) {
			chosen = append(chosen, s)
		}
	}
	switch {
	case q.Service != "" && len(chosen) == 0:
		return out, errdefs.ErrNotFound.WithMessage("Service " + q.Service + " was not found.")
	case q.Service != "" && q.Requests:
		return logSources{list: []logSource{{service: chosen[0].ID, format: requests}}, tasks: 1, of: []string{chosen[0].ID}}, nil
	case q.Service != "" && tasksOf(chosen[0]) > maxLogStreams:
		return v.someTaskLogs(chosen[0])
	}
	slices.SortStableFunc(chosen, func(a, b api.ServiceOverview) int {
		return cmp.Or(cmp.Compare(health.Urgency(a.Condition), health.Urgency(b.Condition)), b.Changed.Compare(a.Changed))
	})
	for _, s := range chosen {
		if out.tasks+tasksOf(s) > maxLogStreams {
			continue
		}
		out.tasks += tasksOf(s)
		out.of = append(out.of, s.ID)
		out.list = append(out.list, logSource{service: s.ID, format: framed})
	}
	if more := len(chosen) - len(out.list); more > 0 {
		out.note = fmt.Sprintf("Showing the logs of %s. %s not shown: choose a stack or a service to see the other logs.",
			plural(len(out.list), "service", "services"), plural(more, "more is", "more are"))
	}
	return out, nil
}

func tasksOf(s api.ServiceOverview) int { return int(max(s.Running, s.Desired, 1)) } //nolint:gosec // far fewer

// someTaskLogs returns the logs of only the first maxLogStreams tasks of a service that has more tasks than that limit.
func (v *visit) someTaskLogs(s api.ServiceOverview) (out logSources, err error) {
	tasks, err := v.conn.TaskList(
		v.Context(),
		swarm.TaskListOptions{Filters: filters.NewArgs(filters.Arg("service", s.ID), filters.Arg("desired-state", "running"))},
	)
	if err != nil {
		return out, err
	}
	slices.SortFunc(tasks, func(a, b swarm.Task) int { return cmp.Or(cmp.Compare(a.Slot, b.Slot), strings.Compare(a.ID, b.ID)) })
	for _, t := range tasks[:min(maxLogStreams, len(tasks))] {
		out.list = append(out.list, taskLog(t.ID))
	}
	out.tasks = len(out.list)
	if more := len(tasks) - out.tasks; more > 0 {
		out.note = fmt.Sprintf("Showing the logs of %s. %s not shown: open logs?task=ID to see the log of a specific task.",
			plural(out.tasks, "task", "tasks"), plural(more, "more is", "more are"))
	}
	return out, nil
}

// logRange selects the lines of a log. Its fields have the values of the API's parameters.
type logRange struct {
	tail, since, until string
	follow             bool
	merged             bool // the tail counts the lines of all tasks of a service together, including removed tasks
	grep               string
}

// readLog reads a log from the API, passing the given options as query parameters.
func (v *visit) readLog(ctx context.Context, s logSource, lines logRange, emit func(logEntry)) error {
	response, err := v.openLog(ctx, s, lines)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.Header.Get("Content-Type") == "application/vnd.docker.raw-stream" {
		return readLog(response.Body, terminal, emit)
	}
	return readLog(response.Body, s.format, emit)
}

func (v *visit) openLog(ctx context.Context, s logSource, lines logRange) (*http.Response, error) {
	if s.format == requests {
		return v.cluster.AccessLog(ctx, s.service, endpoint.AccessLogParams{
			Format: api.AccessJSON, Tail: lines.tail, Since: lines.since, Until: lines.until, Follow: lines.follow,
		})
	}
	path := "/services/" + url.PathEscape(s.service)
	if s.task != "" {
		path = "/tasks/" + url.PathEscape(s.task)
	}
	query := url.Values{"stdout": {"1"}, "stderr": {"1"}, "timestamps": {"1"}, "details": {"1"}, "tail": {lines.tail}}
	if lines.since != "" {
		query.Set("since", lines.since)
	}
	if lines.until != "" {
		query.Set("until", lines.until)
	}
	if lines.merged {
		query.Set("merged", "1")
	}
	if lines.grep != "" {
		query.Set("grep", lines.grep)
	}
	if lines.follow {
		query.Set("follow", "1")
	}
	// Send the request directly, because Docker's client library does not return the response's media type,
	// which indicates whether the task has a TTY.
	return v.cluster.Do(ctx, http.MethodGet, path+"/logs?"+query.Encode(), nil, nil)
}

// taskNames looks up and caches the names of tasks. It is not safe for concurrent use.
type taskNames struct {
	*visit
	known, services, nodes map[string]string
}

func (v *visit) taskNames(all api.Overview) *taskNames {
	n := &taskNames{visit: v, known: map[string]string{"": ""}, services: map[string]string{}, nodes: map[string]string{}}
	for _, s := range all.Services {
		n.services[s.ID] = s.Name
	}
	for _, node := range all.Nodes {
		n.nodes[node.ID] = node.Name
	}
	return n
}

// of returns the name of a task, such as web.1.
func (n *taskNames) of(id string) string {
	name, ok := n.known[id]
	if !ok {
		t, _, err := n.conn.TaskInspectWithRaw(n.Context(), id)
		if name = short(id); err == nil { // If the lookup fails, the task no longer exists, and its short ID serves as its name.
			name = n.name(t)
		}
		n.known[id] = name
	}
	return name
}

func (n *taskNames) name(t swarm.Task) string {
	place := strconv.Itoa(t.Slot)
	if t.Slot == 0 {
		place = cmp.Or(n.nodes[t.NodeID], short(t.NodeID))
	}
	return cmp.Or(n.services[t.ServiceID], short(t.ServiceID)) + "." + place
}

// prefetch fetches all tasks of the given services in one request and caches their names.
func (n *taskNames) prefetch(services []string) ([]swarm.Task, error) {
	if len(services) == 0 {
		return nil, nil
	}
	which := filters.NewArgs()
	for _, id := range services {
		which.Add("service", id)
	}
	tasks, err := n.conn.TaskList(n.Context(), swarm.TaskListOptions{Filters: which})
	for _, t := range tasks {
		n.known[t.ID] = n.name(t)
	}
	return tasks, err
}
