package volume

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// awaitBackup shows the progress of a volume backup until it has ended, and fills in its result. An
// incomplete backup is an error, because scripts check only the exit code.
func awaitBackup(ctx context.Context, cli *command.CLI, started api.Started, result *command.BackupResult) error {
	p := &progress{cli: cli, started: started, names: strings.Join(started.Volumes, ", ")}
	err := watch(ctx, cli, started.Volumes[0], func(s *api.VolumeStatus) (bool, error) {
		isDone, err := p.show(s)
		if err != nil {
			result.Status = command.BackupFailed
		} else if isDone {
			describeBackup(s, result)
		}
		return isDone, err
	})
	if err == nil && len(result.Missing) > 0 {
		return fmt.Errorf("the backup was saved, but is incomplete: %s", strings.Join(result.Missing, "; "))
	}
	return err
}

// describeBackup fills in a result from the status of a volume whose backup has just succeeded.
func describeBackup(s *api.VolumeStatus, result *command.BackupResult) {
	var newest api.BackupStatus
	if len(s.Backups) > 0 {
		newest = slices.MaxFunc(s.Backups, func(a, b api.BackupStatus) int { return a.At.Compare(b.At) })
	}
	var missing []string
	if newest.Incomplete {
		missing = []string{newest.Warning}
	} else if newest.Warning != "" {
		result.Warnings = append(result.Warnings, newest.Warning)
	}
	result.SetSaved(newest.At, missing)
	result.Target = newest.Target
	result.ID = s.Outcome.SavedBackup
	if s.Bytes != nil {
		result.SizeBytes = *s.Bytes
	}
}
