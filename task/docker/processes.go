package docker

import (
	"context"
	"encoding/json"
	"io"
)

// Signal sends a signal to the main process of the task.
func (t *RunningTask) Signal(ctx context.Context, signal string) error {
	return translateError(t.engine.ContainerKill(ctx, t.container.ID, signal))
}

// WriteProcesses writes the processes of the task, as the JSON of a container.TopResponse.
func (t *RunningTask) WriteProcesses(ctx context.Context, to io.Writer) error {
	processes, err := t.engine.ContainerTop(ctx, t.container.ID, nil)
	if err != nil {
		return translateError(err)
	}
	return json.NewEncoder(to).Encode(processes)
}
