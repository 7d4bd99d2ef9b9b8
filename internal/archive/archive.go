// Package archive keeps the full backups of a cluster in backup repositories. It connects the leader's part of these
// backups (service/backups) with the repositories and targets that nodes use, too (task/volume).
package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/backups"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

const (
	// contentsLabel has the backups.Backup of a snapshot in the catalog, as JSON.
	contentsLabel = backup.ContentsLabel
	// stateFile is the only file of such a snapshot.
	stateFile = "state"
)

type archive struct {
	store     *target.Target
	catalog   *backup.Repository
	at        api.BackupTarget
	clusterID string
}

// Open implements backups.Opener.
func Open(ctx context.Context, o backups.OpenOptions) (backups.Archive, error) {
	store, err := target.Open(ctx, target.ConfigOf(o.Target))
	if errors.Is(err, target.ErrHostKey) {
		err = fmt.Errorf("%w; if the change is expected, pass the new key with --ssh-host-key", err)
	}
	if err != nil {
		return nil, err
	}
	store.Enter(backup.ClusterFolder)
	catalog, err := backup.Open(ctx, store, backup.Options{
		Volume:     backup.CatalogName,
		Passphrase: o.Passphrase,
		WorkFactor: backup.CatalogWorkFactor,
		ClusterID:  o.ClusterID,
		Write:      o.ClusterID != "",
		MustExist:  !o.Create,
		TakeOver:   o.TakeOver,
	})
	if err != nil {
		return nil, errors.Join(explain(err, o.Target.URL), store.Close())
	}
	a := &archive{store: store, catalog: catalog, at: o.Target, clusterID: o.ClusterID}
	a.at.SSHHostKey = store.HostKey()
	a.at.S3Region = store.Region()
	return a, nil
}

// explain rewords the errors of opening the catalog, which would call it a volume.
func explain(err error, url string) error {
	switch {
	case errors.Is(err, backup.ErrPassphrase):
		return fmt.Errorf("wrong passphrase for the backups in %s: use the passphrase of the first backup", url)
	case errors.Is(err, backup.ErrNoRepository):
		return fmt.Errorf(`%s has no backups from "shoal backup save --all": check the target, and that it is mounted`, url)
	case errors.Is(err, backup.ErrOtherCluster):
		return fmt.Errorf("the backups in %s belong to another cluster: use another target or, if that cluster is gone, add --take-over", url)
	}
	return withReason(fmt.Errorf("%s: %w", url, err))
}

// withReason marks the error of a full target.
func withReason(err error) error {
	if backup.MayBeFull(err) {
		return api.WithCode(err, api.ReasonTargetFull)
	}
	return err
}

func (a *archive) ID() string   { return a.catalog.ID() }
func (a *archive) Close() error { return a.store.Close() }

func (a *archive) Retrying() error { return a.store.Retrying() }

func (a *archive) Plan() *api.BackupPlan {
	return &api.BackupPlan{Target: a.at, Passphrase: a.catalog.DataKey(), RandomKey: true, Folder: backup.ClusterFolder}
}

// repository opens the repository of a volume or of the images. It returns nil if there is none.
func (a *archive) repository(ctx context.Context, name string) (*backup.Repository, error) {
	if name == backup.CatalogName {
		return a.catalog, nil
	}
	r, err := backup.Open(ctx, a.store, backup.Options{
		Volume:     name,
		Passphrase: a.catalog.DataKey(),
		RandomKey:  true,
		ClusterID:  a.clusterID,
		Write:      a.clusterID != "",
		MustExist:  true,
		TakeOver:   true, // The catalog decides who owns the archive.
	})
	if errors.Is(err, backup.ErrNoRepository) {
		return nil, nil
	}
	return r, err
}

// eachRepository calls use for all repositories, including the catalog. An error does not keep it from the others. The
// order is random, so that a limit for reading back does not always leave out the same repositories.
func (a *archive) eachRepository(ctx context.Context, use func(name string, r *backup.Repository) error) error {
	folders, failed := a.store.List(ctx, ".")
	rand.Shuffle(len(folders), func(i, j int) { folders[i], folders[j] = folders[j], folders[i] })
	for _, folder := range folders {
		name, isFolder := strings.CutSuffix(folder.Name, "/")
		if !isFolder || strings.HasPrefix(name, ".") {
			continue
		}
		r, err := a.repository(ctx, name)
		if r != nil {
			err = use(name, r)
		}
		if failed == nil {
			failed = err
		}
	}
	return failed
}

func (a *archive) List(ctx context.Context) (all []backups.Backup, damaged []string, _ error) {
	snapshots, err := a.catalog.Snapshots(ctx)
	for _, s := range snapshots {
		b := backups.Backup{ID: s.ID, StateBytes: uint64(s.Bytes)}
		if s.Damaged || json.Unmarshal([]byte(s.Labels[contentsLabel]), &b) != nil {
			damaged = append(damaged, s.ID)
			continue
		}
		b.Added += uint64(s.Added)
		all = append(all, b)
	}
	return all, damaged, err
}

func (a *archive) Save(ctx context.Context, b backups.Backup, state io.WriterTo) (backups.Backup, error) {
	contents, err := json.Marshal(b)
	if err != nil {
		return b, err
	}
	s, err := a.catalog.Save(ctx, stateStreams(state), map[string]string{contentsLabel: string(contents)}, nil)
	b.ID, b.StateBytes = s.ID, uint64(s.Bytes)
	b.Added += uint64(s.Added)
	return b, withReason(err)
}

func stateStreams(state io.WriterTo) []backup.Stream {
	return []backup.Stream{{Name: stateFile, Write: func(w io.Writer) error {
		_, err := state.WriteTo(w)
		return err
	}}}
}

func (a *archive) ReadState(ctx context.Context, id string, w io.Writer) error {
	saved, err := a.catalog.OpenStreams(ctx, id)
	if err == nil {
		err = saved.Copy(ctx, w, stateFile)
	}
	if errors.Is(err, backup.ErrDamaged) {
		return fmt.Errorf("%w; choose an earlier backup with --at", err)
	}
	return err
}

func (a *archive) Images(ctx context.Context) (map[string]api.VolumeSnapshot, error) {
	byID := map[string]api.VolumeSnapshot{}
	r, err := a.repository(ctx, backup.ImagesName)
	if r == nil {
		return byID, err
	}
	all, err := r.Snapshots(ctx)
	if err != nil {
		return nil, err
	}
	whole, err := r.Whole(ctx, all)
	for _, s := range whole {
		byID[s.Labels[backup.ImageLabel]] = backup.Listing{}.Describe(s)
	}
	return byID, err
}

func (a *archive) Has(ctx context.Context, name, snapshot string) (bool, error) {
	r, err := a.repository(ctx, name)
	if r == nil {
		return false, err
	}
	return r.Has(ctx, snapshot)
}

func (a *archive) ReadBack(ctx context.Context, request backups.ReadBackRequest, progress func(uint64)) (done backups.ReadBackResult, _ error) {
	ctx = target.WithLimit(ctx, int64(request.Rate))
	err := a.eachRepository(ctx, func(_ string, r *backup.Repository) error {
		before := done.Bytes
		report := func(s backup.Stats) { progress(before + uint64(s.Transferred)) }
		read, isPartial, err := r.ReadBack(ctx, request.Since, request.Until, request.MaxBytes-int64(before), report)
		done.Bytes += uint64(read)
		done.IsPartial = done.IsPartial || isPartial
		if errors.Is(err, backup.ErrDamaged) {
			done.Damage = errors.Join(done.Damage, err)
			return nil
		}
		return err
	})
	if err == nil {
		err = a.catalog.ReadBackMoments(ctx, request.Since, request.Until)
	}
	if errors.Is(err, backup.ErrDamaged) { // A repository or a moment cannot be opened.
		done.Damage = errors.Join(done.Damage, err)
		return done, nil
	}
	return done, err
}

func (a *archive) Prune(ctx context.Context, remove []string, kept []backups.Backup) (freed uint64, _ error) {
	// Another cluster may have saved or removed backups since the caller has listed them.
	listed, damaged, err := a.List(ctx)
	if err != nil {
		return 0, err
	}
	var removed []backups.Backup
	ids := slices.DeleteFunc(damaged, func(id string) bool { return !slices.Contains(remove, id) })
	for _, b := range listed {
		if slices.Contains(remove, b.ID) {
			removed = append(removed, b)
			ids = append(ids, b.ID)
		} else {
			kept = append(slices.Clip(kept), b)
		}
	}
	// The backups go first, so that none ever refers to a snapshot that is gone.
	if len(ids) > 0 {
		done, err := a.catalog.Remove(ctx, ids, true)
		freed = uint64(done.Freed)
		if len(done.Snapshots) < len(ids) {
			return freed, err
		}
	}
	needed, released := neededSnapshots(kept), neededSnapshots(removed)
	delete(released, backup.ImagesName) // A backup in progress may reuse the snapshot of an image.
	images, err := a.imagesOfMoments(ctx)
	if err != nil {
		return freed, err
	}
	needed[backup.ImagesName] = append(needed[backup.ImagesName], images...)
	err = a.eachRepository(ctx, func(name string, r *backup.Repository) error {
		if name == backup.CatalogName {
			return nil
		}
		list, err := r.List(ctx)
		unneeded := unneededAmong(list.DescribeAll(), needed[name], released[name], time.Now())
		if err != nil || len(unneeded) == 0 {
			return err
		}
		done, err := r.Remove(ctx, unneeded, true)
		freed += uint64(done.Freed)
		if errors.Is(err, backup.ErrBusy) {
			return nil // A restore is reading. A later backup removes the unused data.
		}
		return err
	})
	return freed, err
}

// neededSnapshots returns the IDs of the snapshots that backups refer to, by repository.
func neededSnapshots(all []backups.Backup) map[string][]string {
	needed := map[string][]string{}
	for _, b := range all {
		for _, d := range b.Data {
			needed[d.Name] = append(needed[d.Name], d.Snapshot)
		}
		for _, image := range b.Images {
			needed[backup.ImagesName] = append(needed[backup.ImagesName], image.Snapshot)
		}
	}
	return needed
}

// unfinishedFor is how long a snapshot may belong to a backup that is not in the catalog yet.
const unfinishedFor = 24 * time.Hour

// unneededAmong returns the snapshots that no backup refers to. It spares those that may be part of a newer backup,
// because another cluster or a newer leader may be saving. released has the snapshots of the removed backups.
func unneededAmong(all []api.VolumeSnapshot, needed, released []string, now time.Time) (ids []string) {
	isSuperseded := map[string]bool{}
	for _, s := range slices.Backward(all) {
		switch {
		case slices.Contains(needed, s.ID):
			isSuperseded[s.History] = true
		case isSuperseded[s.History] || slices.Contains(released, s.ID) || now.Sub(s.At) > unfinishedFor:
			ids = append(ids, s.ID)
		}
	}
	return ids
}
