package service

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/pkg/stdcopy"

	"shoal/cli/command"
	"shoal/internal/api"
)

// BeforeLines is how many lines are shown of a command that has failed before an update: enough for a
// stack trace.
const BeforeLines = 50

// withBeforeOutput adds to the error of an update the output of its command, if that has failed.
func withBeforeOutput(ctx context.Context, cli *command.CLI, u *swarm.UpdateStatus, err error) error {
	id, _ := api.BeforeFailure(u)
	if id == "" || err == nil {
		return err
	}
	t, _, gone := cli.Client.TaskInspectWithRaw(ctx, id)
	if gone != nil {
		return err
	}
	lines := LastOutput(ctx, cli, t, BeforeLines)
	if len(lines) == 0 {
		return err
	}
	return fmt.Errorf("%w\n%s\nall of its output: shoal service logs %s", err, strings.Join(lines, "\n"), id)
}

// LastOutput returns the last lines that a task wrote, indented for a report.
func LastOutput(ctx context.Context, cli *command.CLI, t swarm.Task, most int) (lines []string) {
	if t.NodeID == "" || t.Status.ContainerStatus == nil || t.Status.ContainerStatus.ContainerID == "" {
		return nil
	}
	body, err := cli.Client.TaskLogs(ctx, t.ID, container.LogsOptions{ShowStdout: true, ShowStderr: true, Tail: strconv.Itoa(most)})
	if err != nil {
		return []string{fmt.Sprintf("  its log cannot be read: %v", err)}
	}
	defer body.Close()
	var log bytes.Buffer
	if UsesTTY(t.Spec) {
		_, err = io.Copy(&log, body)
	} else {
		_, err = stdcopy.StdCopy(&log, &log, body)
	}
	if err != nil && log.Len() == 0 {
		return []string{fmt.Sprintf("  its log cannot be read: %v", err)}
	}
	for line := range strings.Lines(log.String()) {
		lines = append(lines, "  | "+strings.TrimRight(line, "\r\n"))
	}
	return lines
}
