package backups

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// surveyData returns the volumes, once it is known which of them have data.
func (s *saver) surveyData(ctx context.Context) (*volumes.Survey, error) {
	s.step("saving volumes", 0)
	s.awaitLocations(ctx)
	if err := s.noticeFilledPaths(ctx, true); err != nil {
		return nil, err
	}
	return volumes.NewSurvey(s.View()), nil
}

// saveData has the nodes save volumes, host paths and written project paths, and adds the results to read.
func (s *saver) saveData(ctx context.Context, survey *volumes.Survey, names []string, read readings) {
	versions := versionsOf(survey.View())
	plan := s.archive.Plan()
	plan.Limit = s.request.Limit
	plan.Every = s.every
	results := volumes.Snapshot(ctx, s.Store, s.Volumes, volumes.SnapshotRequest{
		Volumes:  names,
		Job:      api.VolumeJob{Backup: plan, TakeOver: true}, // The archive belongs to this cluster, and so do its repositories.
		Progress: s.step("saving volumes", 0),
	})
	for _, r := range results {
		s.added += r.Snapshot.Added
		r.Err = cmp.Or(r.Err, s.checkArrived(ctx, survey, r))
		read[r.Name] = reading{Saved: r, volume: survey.Volume(r.Name), versions: versions, round: read[r.Name].round + 1}
	}
}

// addData adds the snapshot of each volume of an inventory to a backup, or says that it is missing.
func (s *saver) addData(b *Backup, found inventory, read readings) {
	s.outcome.Warnings = append(s.outcome.Warnings, found.warnings...)
	b.Missing = append(b.Missing, found.anonymous...)
	failed := found.unsaved
	own := ownedBy(s.history, s.earlier)
	for _, name := range found.names {
		r := read[name]
		s.isFull = s.isFull || api.ReasonOf(cmp.Or(r.Err, r.Separate)).Code == api.ReasonTargetFull
		if r.Err != nil {
			failed = append(failed, failure{name, r.Err.Error()})
			continue
		}
		if r.Separate != nil {
			b.Missing = append(b.Missing, fmt.Sprintf("volume %s from the same moment as the rest of its stack: "+
				"it was saved separately, because the common pause failed: %v", name, r.Separate))
		}
		d := dataOf(r.volume, r.Saved)
		d.StartedOverAt = startedOverAt(d, own)
		b.Data = append(b.Data, d)
		if r.Repository.Storage == api.StorageOfData {
			s.outcome.Warnings = append(s.outcome.Warnings, fmt.Sprintf("%s is on the same disk as the data of node %s, and would be lost with it",
				s.request.Target.URL, control.NodeName(s.View(), r.NodeID)))
		}
		for _, warning := range r.Warnings {
			if text := "volume " + r.Name + ": " + warning; r.Repository.Incomplete {
				b.Missing = append(b.Missing, text)
			} else {
				s.outcome.Warnings = append(s.outcome.Warnings, text)
			}
		}
	}
	b.takeEarlier(s.lastOwn(), failed)
}

// failure says why a volume has no new snapshot.
type failure struct{ name, why string }

func dataOf(u *volumes.Use, r volumes.Saved) Data {
	return Data{
		Name:      r.Name,
		Snapshot:  r.Snapshot.ID,
		At:        r.Snapshot.At,
		Size:      api.DataSize{Files: int64(r.Snapshot.Files), Bytes: int64(r.Snapshot.Bytes)},
		Group:     cmp.Or(r.Snapshot.Moment, r.Name),
		NodeID:    r.NodeID,
		HostPath:  r.Snapshot.HostPath,
		File:      r.Snapshot.File,
		MayShrink: u.Settings().MayShrink,
		Origin:    r.Repository.Origin,
		Emptied:   r.Repository.Emptied,
	}
}

// checkArrived returns an error if a node has saved a snapshot that the leader cannot see.
func (s *saver) checkArrived(ctx context.Context, survey *volumes.Survey, r volumes.Saved) error {
	if r.Err != nil || r.NodeID == s.self || !s.archive.Plan().IsDirectory() {
		return nil
	}
	var hasArrived bool
	var err error
	// NFS caches directories for up to a minute.
	limited, cancel := context.WithTimeout(ctx, time.Minute+5*time.Second)
	defer cancel()
	notify.Until(limited, time.Second, func() bool {
		hasArrived, err = s.archive.Has(ctx, r.Name, r.Snapshot.ID)
		return hasArrived || err != nil || r.Repository.Storage != api.StorageNetwork
	})
	if err == nil && !hasArrived {
		return errOtherDirectory(s.request.Target.URL, survey.Nodes.Name(r.NodeID))
	}
	return err
}

func errOtherDirectory(dir, node string) error {
	return fmt.Errorf("%s is another directory on node %s than on the leader: mount the same directory on all nodes, or use SSH or S3", dir, node)
}

// takeEarlier names the data that could not be saved, and puts its snapshots from the last backup in their place. The
// rest of such a group returns to that moment, too, because a database cannot use files from two moments.
func (b *Backup) takeEarlier(last Backup, failed []failure) {
	for _, f := range failed {
		was, ok := last.data(f.name)
		if !ok {
			b.Absent = append(b.Absent, f.name)
			b.Missing = append(b.Missing, fmt.Sprintf("volume %s: %s", f.name, f.why))
			continue
		}
		b.Missing = append(b.Missing, fmt.Sprintf("volume %s: %s; a restore uses its data of %s", f.name, f.why, was.At.UTC().Format(timeFormat)))
		for _, d := range last.Data {
			_, isSaved := b.data(d.Name)
			hasFailed := slices.ContainsFunc(failed, func(f failure) bool { return f.name == d.Name })
			if d.Group == was.Group && (isSaved || hasFailed) {
				d.IsEarlier = true
				b.Data = append(slices.DeleteFunc(b.Data, func(o Data) bool { return o.Name == d.Name }), d)
			}
		}
	}
}

// askTimeout limits the wait for the nodes' answers about their volumes.
const askTimeout = 5 * time.Second

// noticeFilledPaths marks the host paths that have got their first files. The leader would otherwise notice that only
// after minutes. isCautious also marks the paths of nodes that do not answer.
func (l leader) noticeFilledPaths(ctx context.Context, isCautious bool) error {
	for vol := range l.View().Volumes.All() {
		if vol.Type != api.DataHostPath || vol.Created || vol.Home == "" {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, askTimeout)
		f, hasAnswered := l.Volumes.InspectVolumes(limited, []string{vol.HostPath}, false, vol.Home).Of(vol.HostPath)[vol.Home]
		cancel()
		if !f.HasData && (hasAnswered || !isCautious) {
			continue
		}
		// A node that does not answer may have files, too, so the backup must say that it misses them.
		err := l.Store.Update(ctx, func(tx *store.Tx) error {
			now, exists := tx.Volumes.Get(vol.ID)
			if !exists || now.Home != vol.Home {
				return nil
			}
			now = api.Clone(now)
			now.Created = true
			return tx.Put(now)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// locateTimeout limits the wait for the data of new services to be found.
const locateTimeout = 10 * time.Second

// awaitLocations waits until it is known which of the volumes that have just been added have any data.
func (s *saver) awaitLocations(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, locateTimeout)
	defer cancel()
	notify.Until(ctx, pollEvery, func() bool {
		return !slices.ContainsFunc(volumes.NewSurvey(s.View()).Volumes, func(u *volumes.Use) bool {
			return u.State == api.VolumeLocating && u.Problem == ""
		})
	})
}
