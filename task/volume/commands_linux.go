package volume

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

const (
	// beforeTimeout bounds the command before a backup, which may dump a large database, and afterTimeout
	// the one after it, which also runs if the backup was canceled.
	beforeTimeout, afterTimeout = 6 * time.Hour, 5 * time.Minute
)

// command has what one service runs around a backup. Each has that of its own mount, in one of its own tasks:
// nobody gets to run commands in the tasks of others.
type command struct{ service, taskID, before, after string }

// commands returns those of the tasks that run with a volume.
func (a *Agent) commands(ctx context.Context, name string) (all []command, err error) {
	users, err := a.Engine.VolumeUsers(ctx, name)
	state := a.State()
	for _, u := range users {
		as := state.Tasks[u.TaskID]
		if as == nil || as.Task.OneOff != nil || as.Task.DesiredState != swarm.TaskStateRunning {
			continue
		}
		for _, m := range api.VolumeMounts(as.Task.ServiceID, &as.Revision.Spec, as.Task.Slot) {
			if s, _ := api.ReadVolumeSettings(m.Labels); m.Name == name && s.Before+s.After != "" {
				all = append(all, command{as.Revision.Spec.Name, u.TaskID, s.Before, s.After})
			}
		}
	}
	slices.SortFunc(all, func(x, y command) int { return strings.Compare(x.service, y.service) })
	return slices.CompactFunc(all, func(x, y command) bool { return x.service == y.service }), err
}

// between runs save between commands. One that fails afterwards takes nothing from the backup, so it is a warning.
func (a *Agent) between(ctx context.Context, commands []command, save func() error) (warnings []string, err error) {
	for _, c := range commands {
		defer func() { // also if the first one fails: it may have locked something
			if err := a.shell(context.WithoutCancel(ctx), afterTimeout, c, api.AfterBackupLabel, c.after); err != nil {
				warnings = append(warnings, err.Error())
			}
		}()
		if err := a.shell(ctx, beforeTimeout, c, api.BeforeBackupLabel, c.before); err != nil {
			return nil, err
		}
	}
	return nil, save()
}

func (a *Agent) shell(ctx context.Context, limit time.Duration, c command, label, line string) error {
	if line == "" {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("it has not ended within %s", limit))
	defer cancel()
	err := a.Engine.Shell(ctx, c.taskID, line)
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return fmt.Errorf("%s of service %s: %w", label, c.service, err)
}
