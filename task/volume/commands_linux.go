package volume

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/breaker"
)

const (
	// beforeTimeout limits the command that runs before a backup, which may dump a large database.
	// afterTimeout limits the command that runs after a backup, which also runs if the backup was canceled.
	beforeTimeout, afterTimeout = 6 * time.Hour, 5 * time.Minute
)

// backupCommands holds the commands that one service runs before and after a backup. Each service runs only the
// commands from its own volume mount, in one of its own tasks, so that a service cannot run commands in the
// tasks of other services.
type backupCommands struct{ service, taskID, before, after string }

// commands returns the pre-backup and post-backup commands of the running tasks that use a volume, with one
// entry per service.
func (a *Agent) commands(ctx context.Context, name string) (all []backupCommands, err error) {
	users, err := a.Engine.VolumeUsers(ctx, name)
	state := a.State()
	for _, u := range users {
		as := state.Tasks[u.TaskID]
		if as == nil || as.Task.OneOff != nil || as.Task.DesiredState != swarm.TaskStateRunning {
			continue
		}
		for _, m := range api.VolumeMounts(as.Task.ServiceID, &as.Revision.Spec, as.Task.Slot) {
			if s, _ := api.ReadVolumeSettings(m.Labels); m.Name == name && s.Before+s.After != "" {
				all = append(all, backupCommands{as.Revision.Spec.Name, u.TaskID, s.Before, s.After})
			}
		}
	}
	slices.SortFunc(all, func(x, y backupCommands) int { return strings.Compare(x.service, y.service) })
	return slices.CompactFunc(all, func(x, y backupCommands) bool { return x.service == y.service }), err
}

// runWithBackupCommands runs the pre-backup commands, then the save function, and then the post-backup commands. Commands
// that several members have run once. A failed pre-backup command fails its member, and nothing is saved if that is the
// first member. A failed post-backup command does not affect the backup, so it is reported as a warning.
func (a *Agent) runWithBackupCommands(ctx context.Context, members []*backupMember, save func()) {
	// The post-backup command of one backup must not undo what another backup still relies on.
	var commanded []string
	for _, m := range members {
		if len(m.commands) > 0 {
			commanded = append(commanded, m.Name)
		}
	}
	slices.Sort(commanded)
	unlock, err := a.commandLocks.takeAll(ctx, commanded)
	if err != nil {
		members[0].err = err
		return
	}
	defer unlock()
	// A post-backup command may release a lock, so it waits for an engine that has stalled under the load of the backup.
	cleanup := breaker.Bypass(context.WithoutCancel(ctx))
	results := map[backupCommands]error{}
	for _, m := range members {
		for _, c := range m.commands {
			if _, hasRun := results[c]; !hasRun {
				// The post-backup command also runs if the pre-backup command fails, which may have locked something.
				defer func() {
					if err := a.shell(cleanup, afterTimeout, c, api.AfterBackupLabel, c.after); err != nil {
						m.warnings = append(m.warnings, err.Error())
					}
				}()
				results[c] = a.shell(ctx, beforeTimeout, c, api.BeforeBackupLabel, c.before)
			}
			m.err = results[c]
			if m.err != nil {
				break
			}
		}
		if members[0].err != nil {
			return
		}
	}
	save()
}

func (a *Agent) shell(ctx context.Context, limit time.Duration, c backupCommands, label, line string) error {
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
