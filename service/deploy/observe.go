package deploy

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	dockerclient "github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/health"
)

// The functions in this file are used both for stack deployments and by the CLI commands that manage a single
// service.

// Observe returns the present state of a service and its tasks.
func Observe(ctx context.Context, cluster *client.Client, id string) (health.Observation, error) {
	service, err := cluster.ServiceWithReason(ctx, id)
	if err != nil {
		return health.Observation{}, err
	}
	tasks, err := cluster.TasksWithReasons(ctx, filters.NewArgs(filters.Arg("service", service.ID), filters.Arg("_up-to-date", "true")))
	return health.NewObservation(service, tasks), err
}

// DownNodes returns the IDs of nodes that are down.
func DownNodes(ctx context.Context, docker *dockerclient.Client) (map[string]bool, error) {
	nodes, err := docker.NodeList(ctx, swarm.NodeListOptions{})
	down := map[string]bool{}
	for _, n := range nodes {
		if n.Status.State == swarm.NodeStateDown {
			down[n.ID] = true
		}
	}
	return down, err
}

// TaskWarnings returns warnings about problems that become visible only when a service's tasks are running:
// ports on which no task listens, and data that is not stored in the service's volumes. These are not errors,
// because some programs never listen on the port or never store data at that path.
func TaskWarnings(ctx context.Context, cluster *client.Client, s swarm.Service) (warnings []string) {
	warnings = append(hiddenFileWarnings(ctx, cluster, s), emptyMountWarnings(ctx, cluster, s)...)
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
func LastOutput(ctx context.Context, docker *dockerclient.Client, t swarm.Task, most int) (lines []string) {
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
