// Package observe reads what the tasks of services do, and explains their failures. The leader uses it for deployments,
// and clients use it for the commands that change one service.
package observe

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/health"
)

// Services reads services and their tasks.
type Services interface {
	ServiceWithReason(ctx context.Context, ref string) (api.ServiceWithReason, error)
	ServicesWithReasons(context.Context, filters.Args) ([]api.ServiceWithReason, error)
	TasksWithReasons(context.Context, filters.Args) ([]api.TaskWithReason, error)
}

// Details reads what explains the problems of running tasks.
type Details interface {
	Services
	NodesWithReasons(context.Context, filters.Args) ([]api.NodeWithReason, error)
	Volume(ctx context.Context, name string, params endpoint.VolumeParams) (api.VolumeStatus, error)
	Explain(ctx context.Context, ref string, params endpoint.ExplainParams) (api.Explanation, error)
}

// Nodes reads nodes and the logs of their tasks. Docker's client implements it.
type Nodes interface {
	NodeInspectWithRaw(ctx context.Context, id string) (swarm.Node, []byte, error)
	TaskLogs(ctx context.Context, id string, options container.LogsOptions) (io.ReadCloser, error)
}

// StackFilter returns a filter for the objects of a stack.
func StackFilter(name string) filters.Args {
	return filters.NewArgs(filters.Arg("label", api.StackLabel+"="+name))
}

// CurrentTasks returns a filter for the tasks that have the present spec of a service.
func CurrentTasks(serviceID string) filters.Args {
	return filters.NewArgs(filters.Arg("service", serviceID), filters.Arg("_up-to-date", "true"))
}

// ServicesOf returns the services that match a filter.
func ServicesOf(ctx context.Context, cluster Services, filter filters.Args) (services []swarm.Service, err error) {
	found, err := cluster.ServicesWithReasons(ctx, filter)
	for _, s := range found {
		services = append(services, s.Service)
	}
	return services, err
}

// TasksOf returns the tasks that match a filter.
func TasksOf(ctx context.Context, cluster Services, filter filters.Args) (tasks []swarm.Task, err error) {
	found, err := cluster.TasksWithReasons(ctx, filter)
	for _, t := range found {
		tasks = append(tasks, t.Task)
	}
	return tasks, err
}

// Service returns the present state of a service and its tasks.
func Service(ctx context.Context, cluster Services, id string) (health.Observation, error) {
	service, err := cluster.ServiceWithReason(ctx, id)
	if err != nil {
		return health.Observation{}, err
	}
	tasks, err := cluster.TasksWithReasons(ctx, CurrentTasks(service.ID))
	return health.NewObservation(service, tasks), err
}

// TaskWarnings returns warnings about problems that become visible only when a service's tasks are running:
// ports on which no task listens, and data that is not stored in the service's volumes. These are not errors,
// because some programs never listen on the port or never store data at that path.
func TaskWarnings(ctx context.Context, cluster Details, s swarm.Service) (warnings []string) {
	// An error is ignored, because the service has converged.
	tasks, _ := cluster.TasksWithReasons(ctx, filters.NewArgs(filters.Arg("service", s.ID)))
	warnings = slices.Concat(hiddenFileWarnings(ctx, cluster, s, tasks), slowStopWarnings(s, tasks), emptyMountWarnings(ctx, cluster, s))
	if len(api.ClientPorts(&s.Spec)) == 0 && !api.WritesMounts(&s.Spec) {
		return warnings
	}
	e, err := cluster.Explain(ctx, s.ID, endpoint.ExplainParams{})
	if err != nil {
		return warnings // Ignore the error: the service has converged, and the client may not have permission for this request.
	}
	for _, note := range api.NotesWith(e.CodedNotes, api.ReasonNotListening, api.ReasonImageVolume) {
		warnings = append(warnings, fmt.Sprintf("service %s: %s", s.Spec.Name, note.Text))
	}
	return warnings
}

// BeforeLines is the number of output lines to show when a pre-update command fails. It is large enough for a
// stack trace.
const BeforeLines = 50

// LastOutput returns the last lines that a task wrote, indented for a report.
func LastOutput(ctx context.Context, docker Nodes, t swarm.Task, most int) (lines []string) {
	if t.NodeID == "" || t.Status.ContainerStatus == nil || t.Status.ContainerStatus.ContainerID == "" {
		return nil
	}
	body, err := docker.TaskLogs(ctx, t.ID, container.LogsOptions{ShowStdout: true, ShowStderr: true, Tail: strconv.Itoa(most)})
	if err != nil {
		return []string{fmt.Sprintf("  cannot read the task's log: %v", err)}
	}
	defer body.Close()
	var log bytes.Buffer
	if c := t.Spec.ContainerSpec; c != nil && c.TTY {
		_, err = io.Copy(&log, body)
	} else {
		_, err = stdcopy.StdCopy(&log, &log, body)
	}
	if err != nil && log.Len() == 0 {
		return []string{fmt.Sprintf("  cannot read the task's log: %v", err)}
	}
	for line := range strings.Lines(log.String()) {
		lines = append(lines, outputPrefix+strings.TrimRight(line, "\r\n"))
	}
	return lines
}

// IsJobWithoutSchedule reports whether a service is a job that runs when it is deployed.
func IsJobWithoutSchedule(spec swarm.ServiceSpec) bool {
	return api.Job(spec.Mode) && spec.Labels[api.ScheduleLabel] == "" && spec.Labels["swarm.cronjob.schedule"] == ""
}

// HasEnded reports whether a service is a job that will start no further task.
func HasEnded(s swarm.Service, tasks []swarm.Task) bool {
	own := slices.DeleteFunc(slices.Clone(tasks), func(t swarm.Task) bool { return t.ServiceID != s.ID })
	return IsJobWithoutSchedule(s.Spec) && len(own) > 0 && !slices.ContainsFunc(own, func(t swarm.Task) bool { return !api.Terminal(t.Status.State) })
}
