package volume

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/docker/go-units"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

// versionFile is the name of the file that is written next to the restored data once the restore is complete.
const versionFile = "version"

// maxNamedFiles limits the number of damaged files that are named in the result of a restore, because the
// result is saved in the cluster state.
const maxNamedFiles = 10

// open opens the backup repository of a volume at the job's backup target. The caller must close the target.
func (a *Agent) open(ctx context.Context, job api.VolumeJob, name string) (*backup.Repository, *target.Target, error) {
	store, err := a.openTarget(ctx, job)
	if err != nil {
		return nil, nil, err
	}
	repository, err := a.openRepository(ctx, store, job, name, nil)
	if err != nil {
		_ = store.Close()
		return nil, nil, err
	}
	return repository, store, nil
}

func (a *Agent) openTarget(ctx context.Context, job api.VolumeJob) (*target.Target, error) {
	if job.Backup.IsForPoints() {
		return a.openPoints(ctx)
	}
	if job.Backup.IsDirectory() {
		if err := a.Disks.Mounts.Wake(ctx, job.Backup.Target.URL); err != nil {
			return nil, err
		}
	}
	store, err := target.Open(ctx, target.ConfigOf(job.Backup.Target))
	if errors.Is(err, target.ErrHostKey) {
		err = fmt.Errorf("%w; if the change is expected, pass the new key with --ssh-host-key", err)
	}
	if err != nil || job.Backup.Folder == "" {
		return store, err
	}
	if err := enterFolder(ctx, store, job.Backup); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return store, nil
}

// enterFolder limits a target to the folder of a plan. The leader has created that folder, so a node that does not
// find it sees another directory than the leader.
func enterFolder(ctx context.Context, store *target.Target, plan *api.BackupPlan) error {
	store.Enter(plan.Folder)
	found, err := store.List(ctx, ".")
	if err == nil && len(found) == 0 {
		return fmt.Errorf("%s is another directory on this node than on the leader: mount the same directory on all nodes, or use SSH or S3",
			plan.Target.URL)
	}
	return err
}

func (a *Agent) openRepository(
	ctx context.Context, store *target.Target, job api.VolumeJob, name string, requesters []string,
) (*backup.Repository, error) {
	// A random key needs no memory, so a target that hangs delays only those who might create the same repository.
	lock := ""
	if job.Backup.RandomKey {
		lock = job.Backup.Target.URL + " " + name
	}
	_, unlock, err := a.opening.take(ctx, lock, false)
	if err != nil {
		return nil, err
	}
	defer unlock()
	saves := job.Kind == api.JobBackup || job.Kind == api.JobBackUpImage || job.Kind == api.JobSaveBase
	options := backup.Options{
		Volume:     name,
		Passphrase: job.Backup.Passphrase,
		RandomKey:  job.Backup.RandomKey,
		ClusterID:  job.ClusterID,
		Write:      saves || job.Kind == api.JobRemoveBackup,
		MustExist:  !saves,
		TakeOver:   job.TakeOver,
		Requesters: requesters,
		Every:      job.Backup.Every,
	}
	if job.History != "" {
		if err := json.Unmarshal([]byte(job.History), &options.History); err != nil {
			return nil, fmt.Errorf("read the history %q of the job: %w", job.History, err)
		}
	}
	if spellings := job.Backup.Spellings; len(spellings) > 0 {
		options.Passphrase = spellings[0]
		options.OtherPassphrases = spellings[1:]
	}
	repository, err := backup.Open(ctx, store, options)
	if errors.Is(err, backup.ErrOtherCluster) {
		err = fmt.Errorf("%w; use another target or, if that swarm is gone, add --take-over", err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", job.Backup.Target.URL, err)
	}
	return repository, nil
}

func (a *Agent) listBackups(ctx context.Context, job api.VolumeJob) (r api.JobResult, err error) {
	repository, store, err := a.open(ctx, job, job.Volumes[0].Name)
	if err != nil {
		return r, err
	}
	defer store.Close()
	r.Snapshots, err = repository.DescribeWith(ctx, backup.Wanted{ID: job.Snapshot, At: job.At})
	return r, err
}

// restore restores a backup into a temporary place next to the volume or host path. A later call to activate makes
// the restored data the volume's data.
func (a *Agent) restore(ctx context.Context, job api.VolumeJob, progress *atomic.Uint64) (r api.JobResult, err error) {
	repository, store, err := a.open(ctx, job, job.Source)
	if err != nil {
		return r, err
	}
	defer store.Close()
	chosen, err := repository.Choose(ctx, backup.Wanted{ID: job.Snapshot})
	if err != nil {
		return r, err
	}
	read := func(dir string) (api.VolumeSnapshot, error) {
		checkSize := func(need int64) error {
			if free := freeSpace(dir); uint64(need) > free {
				return fmt.Errorf("the disk is too full to restore %s: the backup has %s, and %s are free",
					job.Source, units.HumanSize(float64(need)), units.HumanSize(float64(free)))
			}
			return nil
		}
		from, stats, err := chosen.Repository.Restore(ctx, chosen.ID, dir, backup.ReadOptions{
			Limit:     int64(job.Limit),
			Progress:  func(s backup.Stats) { progress.Store(uint64(s.Processed)) },
			Partial:   job.Partial,
			CheckSize: checkSize,
		})
		if errors.Is(err, backup.ErrPartlyReadable) && job.Backup.Folder == "" {
			err = fmt.Errorf("%w; add --partial to restore the rest, or choose another backup with --backup", err)
		}
		r.Snapshots = []api.VolumeSnapshot{chosen.Listing.Describe(chosen.Named(from))}
		r.Missing = stats.Damage.Summary(maxNamedFiles)
		return r.Snapshots[0], err
	}
	if v := job.Volumes[0]; v.HostPath != "" {
		err = a.stageHostPath(v, job.Version, read)
	} else {
		err = a.stageVolume(ctx, v.Name, job.Version, read)
	}
	return r, err
}

// snapshotReader restores a snapshot into an empty directory.
type snapshotReader func(dir string) (api.VolumeSnapshot, error)

// stageVolume fills the temporary volume of a restore, and marks it as complete.
func (a *Agent) stageVolume(ctx context.Context, name, version string, read snapshotReader) (err error) {
	if err := a.Engine.RemoveVolume(ctx, restorePrefix+name); err != nil {
		return err
	}
	to, err := a.createFor(ctx, restorePrefix, name)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			// if this removal fails, the leader has the temporary volume removed later
			_ = a.Engine.RemoveVolume(context.WithoutCancel(ctx), to.name)
		}
	}()
	data := filepath.Join(to.Dir, dataDir)
	if err := os.Mkdir(data, 0o700); err != nil {
		return err
	}
	if _, err := read(data); err != nil {
		return err
	}
	if err := a.fingerprintIfSimilar(ctx, name, to, data); err != nil {
		a.Log.Info("cannot compare the backup with the volume", zap.String("volume", name), zap.Error(err))
	}
	return atomicfile.Write(filepath.Join(to.Dir, versionFile), []byte(version), 0o600)
}
