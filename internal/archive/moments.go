package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/moments"
	"github.com/shoal-cluster/shoal/service/backups"
	"github.com/shoal-cluster/shoal/task/volume/backup"
)

func (a *archive) MomentIDs(ctx context.Context) ([]string, error) { return a.catalog.MomentIDs(ctx) }

func (a *archive) ReadMoment(ctx context.Context, id string) (moments.Moment, error) {
	return a.catalog.ReadMoment(ctx, id)
}

func (a *archive) SaveMoment(ctx context.Context, m moments.Moment) error {
	return withReason(a.catalog.SaveMoment(ctx, m))
}

func (a *archive) PrepareMoments(ctx context.Context) error {
	_, err := backup.Open(ctx, a.store, backup.Options{
		Volume:     backup.ChangesName,
		Passphrase: a.catalog.DataKey(),
		RandomKey:  true,
		ClusterID:  a.clusterID,
		Write:      true,
		TakeOver:   true, // The catalog decides who owns the archive.
	})
	return withReason(err)
}

func (a *archive) SaveState(ctx context.Context, history string, state io.WriterTo) (id string, bytes uint64, _ error) {
	s, err := a.catalog.SaveStreamsAsBase(ctx, history, stateStreams(state))
	return s.ID, uint64(s.Bytes), withReason(err)
}

// neededObjects has the IDs of the bases and segments that moments need, by repository.
type neededObjects map[string]map[string]bool

func (n neededObjects) add(repository string, ids ...string) {
	if n[repository] == nil {
		n[repository] = map[string]bool{}
	}
	for _, id := range ids {
		n[repository][id] = true
	}
}

func (a *archive) PruneMoments(ctx context.Context, r backups.MomentPruning) (done backups.MomentsPruned, _ error) {
	began := time.Now()
	changes, err := a.repository(ctx, backup.ChangesName)
	if changes == nil {
		return done, errors.Join(err, errors.New("the target no longer has the folder "+backup.ChangesName))
	}
	// The objects are listed first, so that the moment that is read afterwards is at least as new.
	stored, err := a.listUnlisted(ctx)
	if err != nil {
		return done, err
	}
	index, err := moments.Open(ctx, a)
	if err != nil {
		return done, err
	}
	if expired := index.Expired(r.History); len(expired) > 0 {
		if err := a.catalog.RemoveMoments(ctx, expired); err != nil {
			return done, err
		}
	}

	needed := neededObjects{}
	isComplete := true
	for _, need := range slices.Concat(index.NewestOf(r.History).Needs(), r.InUse) {
		if need.Snapshot == "" || need.Repository == backup.ImagesName {
			continue
		}
		base, segments, err := changes.ChainOf(ctx, need.Repository, need.Snapshot)
		if err != nil && !errors.Is(err, backup.ErrDamaged) {
			return done, err
		}
		isComplete = isComplete && err == nil
		needed.add(need.Repository, base)
		needed.add(backup.ChangesName, segments...)
		isStored := stored.has(need.Repository, base) && stored.has(backup.ChangesName, segments...)
		if slices.Contains(r.InUse, need) && (err != nil || !isStored) {
			done.Lost = append(done.Lost, need.Repository)
		}
	}
	if !isComplete {
		return done, fmt.Errorf("%w: unused changes stay until the damaged moments have expired", backup.ErrDamaged)
	}
	// Only the target's clock is used. What a job has stored after the request was made is newer than this time.
	cutoff := stored.lastWrite().Add(-r.Spare - time.Since(began))
	done.Freed, err = stored.remove(ctx, func(repository string, o backup.Unlisted) bool {
		isOwn := o.History == r.History || o.History == ""
		return isOwn && !needed[repository][o.ID] && o.Modified.Before(cutoff)
	})
	return done, err
}

func (a *archive) RemoveMoments(ctx context.Context, histories []string) (freed uint64, _ error) {
	if changes, err := a.repository(ctx, backup.ChangesName); changes == nil {
		return 0, err
	}
	index, err := moments.Open(ctx, a)
	if err != nil {
		return 0, err
	}
	// The moments go first, so that none ever refers to an object that is gone.
	for _, history := range histories {
		if err := a.catalog.RemoveMoments(ctx, index.IDs(history)); err != nil {
			return 0, err
		}
	}
	stored, err := a.listUnlisted(ctx)
	if err != nil {
		return 0, err
	}
	isInUse := map[string]bool{}
	return stored.remove(ctx, func(_ string, o backup.Unlisted) bool {
		if _, isKnown := isInUse[o.History]; !isKnown {
			isInUse[o.History] = len(index.IDs(o.History)) > 0
		}
		return slices.Contains(histories, o.History) || !isInUse[o.History] && time.Since(o.Modified) > unfinishedFor
	})
}

// unlistedObjects has the bases and segments of an archive, by the name of their repository.
type unlistedObjects map[string]unlistedIn

type unlistedIn struct {
	repository *backup.Repository
	objects    []backup.Unlisted
	// names has the name of each object. The object with a segment's index has the segment's ID as its name.
	names map[string]bool
}

func (a *archive) listUnlisted(ctx context.Context) (unlistedObjects, error) {
	all := unlistedObjects{}
	return all, a.eachRepository(ctx, func(name string, r *backup.Repository) error {
		objects, err := r.Unlisted(ctx)
		all[name] = unlistedIn{repository: r, objects: objects, names: map[string]bool{}}
		for _, o := range objects {
			all[name].names[o.Name] = true
		}
		return err
	})
}

func (all unlistedObjects) has(repository string, ids ...string) bool {
	return !slices.ContainsFunc(ids, func(id string) bool { return !all[repository].names[id] })
}

func (all unlistedObjects) lastWrite() (last time.Time) {
	for _, in := range all {
		for _, o := range in.objects {
			if o.Modified.After(last) {
				last = o.Modified
			}
		}
	}
	return last
}

// remove removes the objects that are not needed. An error does not keep it from the other repositories.
func (all unlistedObjects) remove(ctx context.Context, isUnneeded func(repository string, o backup.Unlisted) bool) (freed uint64, failed error) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		unneeded := slices.DeleteFunc(all[name].objects, func(o backup.Unlisted) bool { return !isUnneeded(name, o) })
		if len(unneeded) == 0 {
			continue
		}
		bytes, err := all[name].repository.RemoveUnlisted(ctx, unneeded)
		freed += uint64(bytes)
		failed = errors.Join(failed, err)
	}
	return freed, failed
}

// imagesOfMoments returns the snapshots of images that the moments of any history need.
func (a *archive) imagesOfMoments(ctx context.Context) (snapshots []string, _ error) {
	index, err := moments.Open(ctx, a)
	if err != nil {
		return nil, err
	}
	for _, m := range index.Newest {
		for _, need := range m.Needs() {
			if need.Repository == backup.ImagesName {
				snapshots = append(snapshots, need.Snapshot)
			}
		}
	}
	return snapshots, nil
}
