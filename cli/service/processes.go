package service

import (
	"context"
	"encoding/json"

	"github.com/docker/docker/api/types/container"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// Signal sends a signal to the main process of a task.
func Signal(ctx context.Context, cli *command.CLI, task, signal string) error {
	stream, _, err := openTool(ctx, cli, endpoint.SignalTask, task, api.SignalOptions{Signal: signal})
	if err != nil {
		return err
	}
	defer stream.Close()
	_, err = stream.Wait()
	return err
}

// Processes returns the processes of a task.
func Processes(ctx context.Context, cli *command.CLI, task string) (processes container.TopResponse, err error) {
	stream, _, err := openTool(ctx, cli, endpoint.TaskProcesses, task, api.ProcessOptions{})
	if err != nil {
		return processes, err
	}
	defer stream.Close()
	err = json.NewDecoder(stream).Decode(&processes)
	return processes, err
}
