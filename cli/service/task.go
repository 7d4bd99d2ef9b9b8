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

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/suggest"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// TaskFlags are the flags of commands that list tasks.
func TaskFlags() flags.Set {
	return flags.Set{
		flags.Filters("Filter output based on conditions provided"),
		flags.Text("format", "", format.Usage),
		flags.Bool("no-resolve", "", "Do not map IDs to Names"),
		command.NoTruncFlag(),
		flags.Bool("quiet", "q", "Only display task IDs"),
	}
}

// Resolver maps the IDs of services and nodes to their names. It caches the names, so that it requests each
// ID only once.
type Resolver struct {
	cli   *command.CLI
	names map[string]string
	off   bool // off disables the lookup of names, so that IDs are shown instead. It is set by --no-resolve.
}

// NewResolver returns a Resolver. If off is true, the Resolver returns IDs unchanged instead of looking up names.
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
		// The object may have been deleted. In that case, show its ID instead of its name.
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

// ids looks up services by name, ID or ID prefix. It returns the IDs of the services that it found, and an
// error for each service that it did not find.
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
		return "", suggest.UnknownService(name, fmt.Errorf("no such service: %s", name))
	case 1:
		return prefixed[0], nil
	}
	return "", fmt.Errorf("multiple services found with provided prefix: %s", name)
}

// TaskFilters returns the filters given with --filter. It replaces "self" in node=self with the ID of the local node.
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

// PrintTasks prints the task table of "service ps" and "node ps". As in Docker, only "node ps" truncates the
// IDs that --quiet prints.
func PrintTasks(ctx context.Context, cli *command.CLI, in command.Input, tasks []swarm.Task, shortIDs bool) error {
	view := taskView{names: NewResolver(cli, in.Bool("no-resolve")), full: in.Bool("no-trunc"), wrapped: cli.TableWidth > 0, shortIDs: true}
	how := command.ListFormat(in, "{{.ID}}")
	if how == "{{.ID}}" {
		view.shortIDs = shortIDs
	}
	// The table format lists the earlier tasks of a replica slot below the slot's current task.
	view.tree = how == "" || strings.HasPrefix(strings.TrimSpace(how), "table")
	if err := cli.PrintTable(view.table(ctx, tasks), how); err != nil || how != "" {
		return err
	}
	for _, t := range tasks {
		if note := volumeNote(t); note != "" {
			command.PrintWarning(cli.Err, view.names.Task(ctx, t)+": "+note)
		}
	}
	return nil
}

// volumeNote returns a note about a task's volumes: the age of the data that the task started with, if that
// data is not the latest, or the volume that the task is waiting for. Docker's task table has no room for
// this information.
func volumeNote(t swarm.Task) string {
	if t.DesiredState != swarm.TaskStateRunning && t.DesiredState != swarm.TaskStateReady {
		return ""
	}
	if reason := api.TaskStatusReason(t.Status, nil); t.NodeID == "" && reason.Volume || reason.Code == api.ReasonWaitsForWriter {
		return t.Status.Err
	}
	return strings.Join(api.DataNotices(t.Status), "; ")
}

// taskView holds the display options for tasks.
type taskView struct {
	names    *Resolver
	full     bool // full disables the truncation of the output. It is set by --no-trunc.
	wrapped  bool // wrapped is set if the table wraps long errors to fit the terminal.
	shortIDs bool
	tree     bool
}

func (v taskView) table(ctx context.Context, tasks []swarm.Task) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"ID": "ID", "Name": "NAME", "Image": "IMAGE", "Node": "NODE", "DesiredState": "DESIRED STATE",
			"CurrentState": "CURRENT STATE", "Error": "ERROR", "Ports": "PORTS",
		},
		Default:  "{{.ID}}\t{{.Name}}\t{{.Image}}\t{{.Node}}\t{{.DesiredState}}\t{{.CurrentState}}\t{{.Error}}\t{{.Ports}}",
		Optional: []string{"DesiredState", "Image", "ID"}, Wrapped: "Error",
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
	if !v.full && !v.wrapped {
		failure = format.Shorten(failure, 30)
	}
	if !v.full {
		image = withoutDigest(image)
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
		"Raw":          format.Raw{"Slot": format.If(task.Slot > 0, task.Slot), "CurrentStateAt": format.Timestamp(task.Status.Timestamp)},
	}
}

// taskPorts formats the ports that a task publishes on its own node.
func taskPorts(ports []swarm.PortConfig) string {
	var out []string
	for _, r := range api.PortRuns(ports, nil) {
		out = append(out, fmt.Sprintf("*:%s->%s/%s", r.PublishedRange(), r.TargetRange(), r.Protocol))
	}
	return strings.Join(out, ",")
}
