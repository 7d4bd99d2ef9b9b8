package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/pkg/stringid"
	"github.com/docker/go-units"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/format"
	"shoal/internal/api"
)

// TaskFlags are the flags of commands that list tasks.
func TaskFlags() flags.Set {
	return flags.Set{
		flags.Filters("Filter output based on conditions provided"),
		flags.Text("format", "", format.Usage),
		flags.Bool("no-resolve", "", "Do not map IDs to Names"),
		flags.Bool("no-trunc", "", "Do not truncate output"),
		flags.Bool("quiet", "q", "Only display task IDs"),
	}
}

// Resolver maps IDs to names, and requests each only once.
type Resolver struct {
	cli   *command.CLI
	names map[string]string
	off   bool // --no-resolve
}

// NewResolver returns a Resolver; off leaves IDs as they are.
func NewResolver(cli *command.CLI, off bool) *Resolver {
	return &Resolver{cli: cli, names: map[string]string{}, off: off}
}

func (r *Resolver) lookup(id string, ask func() (string, error)) string {
	if r.off || id == "" {
		return id
	}
	if name, ok := r.names[id]; ok {
		return name
	}
	name, err := ask()
	if err != nil || name == "" {
		// The object may be deleted; show its ID then.
		name = id
	}
	r.names[id] = name
	return name
}

func (r *Resolver) service(ctx context.Context, id string) string {
	return r.lookup(id, func() (string, error) {
		service, _, err := r.cli.Client.ServiceInspectWithRaw(ctx, id, swarm.ServiceInspectOptions{})
		return service.Spec.Name, err
	})
}

// Node returns a node's name.
func (r *Resolver) Node(ctx context.Context, id string) string {
	return r.lookup(id, func() (string, error) {
		node, _, err := r.cli.Client.NodeInspectWithRaw(ctx, id)
		if node.Spec.Name != "" {
			return node.Spec.Name, err
		}
		return node.Description.Hostname, err
	})
}

// Task returns a task's name: service.slot, or service.node for global services.
func (r *Resolver) Task(ctx context.Context, t swarm.Task) string {
	name := r.service(ctx, t.ServiceID)
	if kind := t.Labels[api.OneOffLabel]; kind != "" {
		return name + "." + kind
	}
	if t.Slot != 0 {
		return fmt.Sprintf("%s.%d", name, t.Slot)
	}
	return fmt.Sprintf("%s.%s", name, t.NodeID)
}

func runTasks(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	ids, missing, err := ids(ctx, cli, in.Args)
	if err != nil {
		return err
	}
	if len(ids) == 0 {
		return errors.Join(missing...)
	}
	which, err := TaskFilters(ctx, cli, in)
	if err != nil {
		return err
	}
	for _, id := range ids {
		which.Add("service", id)
	}
	tasks, err := api.TaskList(ctx, swarm.TaskListOptions{Filters: which})
	if err != nil {
		return err
	}
	if err := PrintTasks(ctx, cli, in, tasks, false); err != nil {
		return err
	}
	return errors.Join(missing...)
}

// ids finds services by name, ID or ID prefix. It returns an error for each that is missing, beside the others.
func ids(ctx context.Context, cli *command.CLI, names []string) (ids []string, missing []error, err error) {
	byID, byName := filters.NewArgs(), filters.NewArgs()
	for _, name := range names {
		byID.Add("id", name)
		byName.Add("name", name)
	}
	var found []swarm.Service
	for _, which := range []filters.Args{byID, byName} {
		services, err := cli.Client.ServiceList(ctx, swarm.ServiceListOptions{Filters: which})
		if err != nil {
			return nil, nil, err
		}
		found = append(found, services...)
	}
	for _, name := range names {
		id, err := pickService(found, name)
		if err != nil {
			missing = append(missing, err)
			continue
		}
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids, missing, nil
}

func pickService(found []swarm.Service, name string) (string, error) {
	var prefixed []string
	for _, service := range found {
		if service.ID == name || service.Spec.Name == name {
			return service.ID, nil
		}
		if strings.HasPrefix(service.ID, name) && !slices.Contains(prefixed, service.ID) {
			prefixed = append(prefixed, service.ID)
		}
	}
	switch len(prefixed) {
	case 0:
		return "", fmt.Errorf("no such service: %s", name)
	case 1:
		return prefixed[0], nil
	}
	return "", fmt.Errorf("multiple services found with provided prefix: %s", name)
}

// TaskFilters returns the --filter flags, with node=self resolved.
func TaskFilters(ctx context.Context, cli *command.CLI, in command.Input) (filters.Args, error) {
	which := in.Filters()
	for _, node := range which.Get("node") {
		id, err := cli.NodeID(ctx, node)
		if err != nil {
			return which, err
		}
		which.Del("node", node)
		which.Add("node", id)
	}
	return which, nil
}

// PrintTasks prints the table of service ps and node ps. Only node ps truncates the IDs of --quiet, as in Docker.
func PrintTasks(ctx context.Context, cli *command.CLI, in command.Input, tasks []swarm.Task, shortIDs bool) error {
	view := taskView{names: NewResolver(cli, in.Bool("no-resolve")), full: in.Bool("no-trunc"), shortIDs: true}
	how := command.ListFormat(in, "{{.ID}}")
	if how == "{{.ID}}" {
		view.shortIDs = shortIDs
	}
	// The table shows earlier tasks of a slot below the current one.
	view.tree = how == "" || strings.HasPrefix(strings.TrimSpace(how), "table")
	if err := view.table(ctx, tasks).Write(cli.Out, how); err != nil || how != "" {
		return err
	}
	for _, t := range tasks {
		if note := volumeNote(t); note != "" {
			fmt.Fprintf(cli.Err, "%s: %s\n", view.names.Task(ctx, t), note)
		}
	}
	return nil
}

// volumeNote returns how old the data is that a task has started with, if it is not the latest, or what
// volume it waits for. Docker's table has no room for either.
func volumeNote(t swarm.Task) string {
	if t.DesiredState != swarm.TaskStateRunning && t.DesiredState != swarm.TaskStateReady {
		return ""
	}
	if t.NodeID == "" && strings.HasPrefix(strings.TrimPrefix(t.Status.Err, "no suitable node ("), "volume ") {
		return t.Status.Err
	}
	if strings.HasPrefix(t.Status.Err, api.OneWriterPrefix) {
		return t.Status.Err
	}
	notes := strings.Split(api.Warning(t.Status), "; ")
	return strings.Join(slices.DeleteFunc(notes, func(n string) bool { return !strings.HasPrefix(n, api.DataNotice) }), "; ")
}

// taskView holds the display options for tasks.
type taskView struct {
	names    *Resolver
	full     bool // --no-trunc
	shortIDs bool
	tree     bool
}

func (v taskView) table(ctx context.Context, tasks []swarm.Task) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"ID": "ID", "Name": "NAME", "Image": "IMAGE", "Node": "NODE", "DesiredState": "DESIRED STATE",
			"CurrentState": "CURRENT STATE", "Error": "ERROR", "Ports": "PORTS",
		},
		Default: "{{.ID}}\t{{.Name}}\t{{.Image}}\t{{.Node}}\t{{.DesiredState}}\t{{.CurrentState}}\t{{.Error}}\t{{.Ports}}",
	}
	called := make(map[string]string, len(tasks))
	for _, task := range tasks {
		called[task.ID] = v.names.Task(ctx, task)
	}
	slices.SortStableFunc(tasks, func(a, b swarm.Task) int {
		if c := format.Naturally(called[a.ID], called[b.ID]); c != 0 {
			return c
		}
		return b.CreatedAt.Compare(a.CreatedAt)
	})
	previous := ""
	for _, task := range tasks {
		name := called[task.ID]
		if v.tree && name == previous {
			name = ` \_ ` + name
		} else {
			previous = name
		}
		t.Rows = append(t.Rows, v.row(ctx, task, name))
	}
	return t
}

func (v taskView) row(ctx context.Context, task swarm.Task, name string) format.Row {
	id, image, failure := task.ID, "", task.Status.Err
	if c := task.Spec.ContainerSpec; c != nil {
		image = c.Image
	}
	if !v.full {
		image, failure = withoutDigest(image), format.Shorten(failure, 30)
		if v.shortIDs {
			id = stringid.TruncateID(id)
		}
	}
	if failure != "" {
		failure = `"` + failure + `"`
	}
	return format.Row{
		"ID": id, "Name": name, "Image": image, "Node": v.names.Node(ctx, task.NodeID),
		"DesiredState": format.Title(task.DesiredState),
		"CurrentState": fmt.Sprintf("%s %s ago", format.Title(task.Status.State), strings.ToLower(units.HumanDuration(time.Since(task.Status.Timestamp)))),
		"Error":        failure,
		"Ports":        taskPorts(task.Status.PortStatus.Ports),
	}
}

// taskPorts formats the ports that a task publishes on its own node.
func taskPorts(ports []swarm.PortConfig) string {
	var out []string
	for _, p := range ports {
		out = append(out, fmt.Sprintf("*:%d->%d/%s", p.PublishedPort, p.TargetPort, p.Protocol))
	}
	return strings.Join(out, ",")
}
