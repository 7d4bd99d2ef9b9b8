package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

// retention removes old backups before or after a new backup, and records what it removed.
type retention struct {
	repository   *backup.Repository
	keep         int  // the number of backups to keep; 0 keeps all
	confirm      bool // a user has confirmed the data of the new backup
	mayShrink    bool
	holdTime     time.Duration // how long the last backup before the volume shrank is kept
	limit        int64
	isFullBackup bool // The leader prunes such backups, and gives its own advice.

	report   api.RepositoryReport
	warnings []string
}

func newRetention(repository *backup.Repository, job api.VolumeJob) *retention {
	settings, _ := api.ReadVolumeSettings(job.Volumes[0].Labels)
	return &retention{
		repository:   repository,
		keep:         job.Backup.Keep,
		confirm:      job.ConfirmPrune,
		mayShrink:    settings.MayShrink,
		holdTime:     settings.Trash,
		limit:        int64(job.Limit),
		isFullBackup: job.Backup.Folder != "",
		report:       api.RepositoryReport{ID: repository.ID(), Spelling: repository.PassphraseIndex()},
	}
}

// withRoom calls save, which returns how many bytes it has sent. If the backup target refuses the data,
// withRoom frees space on the target. It calls save again if it has removed a backup, or freed more space
// than the failed attempt used.
func (r *retention) withRoom(ctx context.Context, save func() (sent int64, err error)) error {
	sent, err := save()
	if errors.Is(err, backup.ErrWrite) && ctx.Err() == nil {
		roomErr := r.makeRoom(target.WithLimit(ctx, r.limit), backup.MayBeFull(err))
		switch {
		case len(r.report.Removed) > 0 || r.report.Freed > uint64(sent):
			_, err = save()
		case roomErr != nil:
			err = fmt.Errorf("%w; old backups were not removed to make room: %v", err, roomErr)
		}
	}
	if err != nil && len(r.report.Removed) > 0 {
		err = fmt.Errorf("%w, although backup %s was removed to make room", err, strings.Join(r.report.Removed, ", "))
	}
	if backup.MayBeFull(err) {
		if r.isFullBackup {
			return api.WithCode(err, api.ReasonTargetFull)
		}
		err = fmt.Errorf(`%w; if the target is full, repeat the backup with a lower --keep, or remove backups with "shoal volume backup-rm"`, err)
		return api.WithCode(err, api.ReasonTargetFull)
	}
	return err
}

// makeRoom removes the backups that exceed the number to keep. It does so after every refused write, because
// not all servers report that they are full. The data of failed backups is only removed from a full target,
// because otherwise the next backup reuses that data.
func (r *retention) makeRoom(ctx context.Context, isFull bool) error {
	err := r.pruneEarly(ctx)
	if !isFull || len(r.report.Removed) > 0 {
		return err
	}
	done, unusedErr := r.repository.RemoveUnused(ctx)
	r.record(done)
	return cmp.Or(err, unusedErr)
}

func (r *retention) pruneEarly(ctx context.Context) error {
	if r.keep == 0 {
		return nil
	}
	// The volume may have got its lost data back, in which case the newest backups are the bad ones.
	if r.confirm {
		return errors.New("--confirm-prune applies only after a complete backup")
	}
	if err := r.updateHolds(ctx); err != nil {
		return err
	}
	done, err := r.repository.MakeRoom(ctx, r.keep, backup.ReadOptions{Limit: r.limit})
	r.record(done)
	return err
}

func (r *retention) record(done backup.Pruned) {
	r.report.Removed = append(r.report.Removed, done.Snapshots...)
	r.report.Freed += uint64(done.Freed)
}

// apply removes old backups after a new backup. A failure to remove them is added to the report and does not
// fail the new backup.
func (r *retention) apply(ctx context.Context) {
	err := r.prune(ctx)
	switch {
	case err == nil:
		r.report.Pruned = r.keep > 0
	// The backup repository is busy. That condition is temporary, so it causes only a warning and does not
	// raise an alert.
	case errors.Is(err, backup.ErrBusy):
		r.warnings = append(r.warnings, err.Error())
	default:
		r.report.PruneProblem = err.Error()
	}
}

// updateHolds sets how long the backups from before the volume shrank are kept.
func (r *retention) updateHolds(ctx context.Context) error {
	if r.confirm || r.mayShrink {
		return r.repository.Confirm(ctx)
	}
	return r.repository.HoldUntil(ctx, time.Now().Add(r.holdTime))
}

func (r *retention) prune(ctx context.Context) error {
	if err := r.updateHolds(ctx); err != nil || r.keep == 0 {
		return err
	}
	done, err := r.repository.Prune(target.WithLimit(ctx, r.limit), r.keep)
	r.record(done)
	return err
}

// removeBackups removes the backups that a user has named, and returns the remaining ones.
func (a *Agent) removeBackups(ctx context.Context, job api.VolumeJob) (r api.JobResult, err error) {
	repository, store, err := a.open(ctx, job, job.Volumes[0].Name)
	if err != nil {
		return r, err
	}
	defer store.Close()
	done, err := repository.Remove(ctx, job.Remove, job.RemoveLast)
	if errors.Is(err, backup.ErrLastSnapshot) {
		return r, fmt.Errorf("%w at this target: make a new backup first, or add --force", err)
	}
	if err != nil && len(done.Snapshots) == 0 {
		return r, err
	}
	r.Repository = &api.RepositoryReport{ID: repository.ID(), Removed: done.Snapshots, Freed: uint64(done.Freed), Pruned: err == nil}
	if err != nil {
		r.Repository.PruneProblem = err.Error()
	}
	list, err := repository.List(ctx)
	if err != nil {
		return r, fmt.Errorf("backup %s was removed, but the others cannot be listed: %w", strings.Join(done.Snapshots, ", "), err)
	}
	r.Snapshots = list.DescribeAll()
	return r, nil
}

// snapshotLabels returns the labels from which pruning learns that a volume has started over since an earlier backup.
func (r record) snapshotLabels() map[string]string {
	labels := map[string]string{}
	if r.Data.Origin != "" {
		labels[backup.OriginLabel] = r.Data.Origin
	}
	if !r.EmptiedAt.IsZero() {
		labels[backup.EmptiedLabel] = r.EmptiedAt.Format(time.RFC3339Nano)
	}
	return labels
}
