package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"go.uber.org/zap"

	"shoal/internal/api"
	"shoal/internal/atomicfile"
	"shoal/internal/secret"
	"shoal/task/volume/backup"
	"shoal/task/volume/target"
)

// versionFile is written beside what was restored, when that is whole.
const versionFile = "version"

// maxNamedFiles bounds the damaged files that the result of a restore names, because the cluster stores it.
const maxNamedFiles = 10

// open opens the backups of a volume at the target of a job. The caller must close the target.
func (a *Agent) open(ctx context.Context, job api.VolumeJob, name string) (*backup.Repository, *target.Target, error) {
	t := job.Backup.Target
	store, err := target.Open(ctx, target.ConfigOf(t))
	if errors.Is(err, target.ErrHostKey) {
		err = fmt.Errorf("%w; if that is right, name the new one with --ssh-host-key", err)
	}
	if err != nil {
		return nil, nil, err
	}
	if err := a.opening.take(ctx); err != nil {
		return nil, nil, errors.Join(err, store.Close())
	}
	defer a.opening.release()
	options := backup.Options{
		Volume:     name,
		Passphrase: job.Backup.Passphrase,
		ClusterID:  job.ClusterID,
		Write:      job.Kind == api.JobBackup || job.Kind == api.JobRemoveBackup,
		MustExist:  job.Kind != api.JobBackup,
		TakeOver:   job.TakeOver,
	}
	if spellings := job.Backup.Spellings; len(spellings) > 0 {
		options.Passphrase = spellings[0]
		options.OtherPassphrases = spellings[1:]
	} else if trimmed := strings.TrimSpace(options.Passphrase.Reveal()); trimmed != "" && trimmed != options.Passphrase.Reveal() {
		// An older client keeps the spaces that a newer one removed when it created the repository.
		options.OtherPassphrases = secret.NewAll([]string{trimmed})
	}
	repository, err := backup.Open(ctx, store, options)
	if errors.Is(err, backup.ErrOtherCluster) {
		err = fmt.Errorf("%w; use another target or, if that swarm is gone, add --take-over", err)
	}
	if err != nil {
		_ = store.Close()
		return nil, nil, fmt.Errorf("%s: %w", t.URL, err)
	}
	return repository, store, nil
}

func (a *Agent) listBackups(ctx context.Context, job api.VolumeJob) (r api.JobResult, err error) {
	repository, store, err := a.open(ctx, job, job.Volumes[0].Name)
	if err != nil {
		return r, err
	}
	defer store.Close()
	list, err := repository.List(ctx)
	r.Snapshots = list.DescribeAll()
	return r, err
}

// backUp saves a volume. Old backups are removed only once the new one is complete, and verified if it is
// to be, unless the target has no room for it.
func (a *Agent) backUp(ctx context.Context, job api.VolumeJob, progress *atomic.Uint64) (r api.JobResult, err error) {
	name := job.Volumes[0].Name
	v, own, err := a.source(ctx, job.Volumes[0], true)
	if err != nil {
		return r, err
	}
	if job.Backup.IsDirectory() && isInside(job.Backup.Target.URL, v.Dir) {
		return r, fmt.Errorf("the target %s is inside volume %s itself: choose a directory on another disk", job.Backup.Target.URL, name)
	}
	repository, store, err := a.open(ctx, job, name)
	if err != nil {
		return r, err
	}
	defer store.Close()
	var read moment
	options := backup.BackupOptions{
		Busy: !job.Pause, SpoolDir: filepath.Dir(v.Dir), Limit: int64(job.Limit), Node: a.hostname(),
		Progress: func(s backup.Stats) { progress.Store(uint64(s.Transferred)) },
	}
	if own.Data.Origin != "" {
		options.Labels = map[string]string{backup.OriginLabel: own.Data.Origin}
	}
	if job.Pause {
		options.Pause = a.pauser(job.Volumes, &read)
	}
	var saved backup.Snapshot
	var stats backup.Stats
	commands, err := a.commands(ctx, name)
	if err != nil {
		return r, err
	}
	old := newRetention(repository, job)
	lacksDump := job.Volumes[0].Labels[api.BeforeBackupLabel] != "" && len(commands) == 0
	if lacksDump {
		old.keep = 0
	}
	r.Warnings, err = a.between(ctx, commands, func() error {
		return old.withRoom(ctx, func() (sent int64, err error) {
			read.set()
			saved, stats, err = repository.Backup(ctx, v.Dir, options)
			return stats.Transferred, err
		})
	})
	if err != nil {
		return r, err
	}
	if lacksDump {
		r.Warnings = append(r.Warnings, "no task runs, so it lacks what "+api.BeforeBackupLabel+" writes, and no older backup was removed")
	}
	for _, warning := range stats.Warnings {
		a.Log.Warn("problem during a backup", zap.String("volume", name), zap.String("what", warning))
	}
	r.Warnings = append(r.Warnings, stats.Warnings[:min(len(stats.Warnings), maxNamedFiles)]...)
	if job.Backup.Verify {
		if _, _, err := repository.Verify(ctx, saved.ID, backup.ReadOptions{Limit: options.Limit}); err != nil {
			return r, fmt.Errorf("verify backup %s: %w", saved.ID, err)
		}
	}
	old.apply(ctx)
	if problem := old.report.PruneProblem; problem != "" {
		a.Log.Warn("cannot remove old backups", zap.String("volume", name), zap.String("error", problem))
	}
	if job.Backup.IsDirectory() {
		old.report.Storage = storageOf(job.Backup.Target.URL, v.Dir)
	}
	old.report.Incomplete = len(stats.Skipped) > 0
	r.Warnings = append(r.Warnings, old.warnings...)
	r.Repository = &old.report
	r.Snapshots = []api.VolumeSnapshot{backup.Listing{}.Describe(saved)}
	r.Age = read.age()
	r.Paused = stats.Pause
	r.SSHHostKey = store.HostKey()
	return r, nil
}

// restore writes a backup beside a volume, for activate.
func (a *Agent) restore(ctx context.Context, job api.VolumeJob, progress *atomic.Uint64) (r api.JobResult, err error) {
	name := job.Volumes[0].Name
	repository, store, err := a.open(ctx, job, job.Source)
	if err != nil {
		return r, err
	}
	defer store.Close()
	if err := a.Engine.RemoveVolume(ctx, restorePrefix+name); err != nil {
		return r, err
	}
	to, err := a.createFor(ctx, restorePrefix, name)
	if err != nil {
		return r, err
	}
	defer func() {
		if err != nil {
			_ = a.Engine.RemoveVolume(context.WithoutCancel(ctx), to.name) // else the leader has that done
		}
	}()
	data := filepath.Join(to.Dir, dataDir)
	if err := os.Mkdir(data, 0o700); err != nil {
		return r, err
	}
	// The list only adds a warning, so another backup that cannot be read must not prevent the restore.
	list, err := repository.List(ctx)
	if err != nil {
		a.Log.Warn("cannot compare the backup with earlier ones", zap.String("volume", job.Source), zap.Error(err))
	}
	from, stats, err := repository.Restore(ctx, cmp.Or(job.Snapshot, backup.Latest), data, backup.ReadOptions{
		Limit:    int64(job.Limit),
		Progress: func(s backup.Stats) { progress.Store(uint64(s.Transferred)) },
		Partial:  job.Partial,
	})
	if errors.Is(err, backup.ErrPartlyReadable) {
		return r, fmt.Errorf("%w; add --partial to restore the rest, or choose another backup with --backup", err)
	}
	if err != nil {
		return r, err
	}
	r.Snapshots = []api.VolumeSnapshot{list.Describe(from)}
	r.Missing = stats.Damage.Summary(maxNamedFiles)
	return r, atomicfile.Write(filepath.Join(to.Dir, versionFile), []byte(job.Version), 0o600)
}
