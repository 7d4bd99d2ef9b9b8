package backups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/lib/moments"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func (b Backup) history() backuprules.History {
	return backuprules.History{ClusterID: b.Header.ClusterID, RestoredAt: b.RestoredAt}
}

// forRules describes a backup to package backuprules.
func (b Backup) forRules() backuprules.Backup {
	return backuprules.Backup{
		ID:      b.ID,
		At:      b.At(),
		History: b.history(),
		Node:    b.Header.Manager.Hostname,
		Every:   b.Every,
		Quality: b.quality(),
	}
}

func forRules(all []Backup) []backuprules.Backup {
	described := make([]backuprules.Backup, len(all))
	for i, b := range all {
		described[i] = b.forRules()
	}
	return described
}

// ownedBy returns the backups that are not of another cluster with the same ID.
func ownedBy(h backuprules.History, all []Backup) []Backup {
	return slices.DeleteFunc(slices.Clone(all), func(b Backup) bool { return !h.Owns(b.forRules()) })
}

// ownHistory returns the history of a cluster. v is nil on a server that is in no cluster.
func ownHistory(v *store.View) backuprules.History {
	if v == nil || v.Cluster() == nil {
		return backuprules.History{}
	}
	return backuprules.HistoryOf(v.Cluster())
}

const timeFormat = time.DateTime + " MST"

// choose returns the backup or the moment that a request asks for. v is the state of the restoring cluster, or nil. warnings name the
// backups that may be newer.
func choose(ctx context.Context, archive Archive, r api.RestoreRequest, v *store.View) (_ Backup, warnings []string, _ error) {
	all, damaged, err := archive.List(ctx)
	if err != nil {
		return Backup{}, nil, err
	}
	for _, id := range damaged {
		if id == r.Backup {
			return Backup{}, nil, fmt.Errorf("backup %s is damaged: choose another one with --at", id)
		}
		warnings = append(warnings, fmt.Sprintf("backup %s is damaged, and may be newer than the restored one", id))
	}
	if r.Backup != "" && r.History == "" && slices.ContainsFunc(all, func(b Backup) bool { return b.ID == r.Backup }) {
		b, err := findBackup(all, r) // It stays readable, whatever has happened to the moments.
		return b, warnings, err
	}
	index, err := moments.Open(ctx, archive)
	if err != nil {
		return Backup{}, nil, err
	}
	newest, err := newestMoments(index)
	switch {
	case err != nil:
		return Backup{}, nil, err
	case index.Has(r.Backup):
		b, err := readMoment(ctx, archive, r.Backup, all)
		return b, momentNotes(b, index, r), err
	case len(all)+len(newest) == 0:
		return Backup{}, nil, errors.New(r.Target.URL + " has no backup that is finished and readable")
	case r.Backup != "" && r.History == "":
		b, err := findBackup(all, r)
		return b, warnings, err
	}

	withMoments, own := sortedIn(all, newest), ownHistory(v)
	h, err := chooseHistory(withMoments, r, own)
	if err != nil {
		return Backup{}, nil, err
	}
	if r.History == "" {
		warnings = append(warnings, historyWarnings(forRules(withMoments), h, own)...)
	}
	if r.Backup != "" {
		b, err := findBackup(restorableIn(h, all), r)
		return b, warnings, err
	}
	expectOwnTimeline(index, archive, v)
	b, err := chooseInHistory(ctx, archive, index, h, restorableIn(h, all), r)
	return b, append(warnings, momentNotes(b, index, r)...), err
}

// historyWarnings names the other histories that a user may have meant, if shoal has chosen the history h.
func historyWarnings(all []backuprules.Backup, h, own backuprules.History) (warnings []string) {
	if last := all[len(all)-1]; !h.Includes(last) {
		warnings = append(warnings, "the backup is from this cluster's own history; another cluster has a newer one in "+last.DescribeHistory())
	}
	// A rehearsal that has outlived the original cluster looks like its replacement.
	isGuess := h.ClusterID != own.ClusterID && !h.Began().IsZero()
	if newest := backuprules.NewestOfEach(all); isGuess && len(newest) > 1 {
		warnings = append(warnings, fmt.Sprintf("the restore uses %s; if that cluster was a rehearsal, --history chooses another one, such as %s",
			newest[0].DescribeHistory(), newest[1].DescribeHistory()))
	}
	return warnings
}

func chooseHistory(all []Backup, r api.RestoreRequest, own backuprules.History) (backuprules.History, error) {
	if r.History == "" {
		h, err := backuprules.Choose(forRules(all), own)
		if err != nil {
			return h, fmt.Errorf("%w; choose one with --history", err)
		}
		return h, nil
	}
	for _, b := range all {
		if h := b.history(); h.Name() == r.History {
			return h, nil
		}
	}
	return own, fmt.Errorf(`--history %q: %s has no such history: see "shoal backup ls %[2]s"`, r.History, r.Target.URL)
}

// restorableIn returns the backups of a history, and those of the clusters from which it has taken the target over.
func restorableIn(h backuprules.History, all []Backup) []Backup {
	for len(all) > 0 && !h.Includes(all[len(all)-1].forRules()) {
		all = all[:len(all)-1]
	}
	return ownedBy(h, all)
}

// findBackup returns the backup with the ID of a request, or the last one up to its time.
func findBackup(all []Backup, r api.RestoreRequest) (Backup, error) {
	for _, b := range slices.Backward(all) {
		if b.ID == r.Backup || r.Backup == "" && b.forRules().IsUpTo(r.At) {
			return b, nil
		}
	}
	switch {
	case r.Backup == "" && len(all) == 0:
		return Backup{}, fmt.Errorf(`%s has no backup up to that time: see "shoal backup ls %[1]s"`, r.Target.URL)
	case r.Backup == "":
		return Backup{}, fmt.Errorf("--at %s: the oldest backup is of %s", r.At.UTC().Format(timeFormat), all[0].At().UTC().Format(timeFormat))
	case r.History != "":
		return Backup{}, fmt.Errorf(`history %s has no backup %q: see "shoal backup ls %s"`, r.History, r.Backup, r.Target.URL)
	}
	return Backup{}, fmt.Errorf(`%s has no backup %q: see "shoal backup ls %[1]s"`, r.Target.URL, r.Backup)
}
