package backup

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
)

// writerLabel has the writer of a snapshot, as JSON. A snapshot without it is from the original cluster.
const writerLabel = "writer"

// writer describes the cluster that has saved a snapshot.
type writer struct {
	History backuprules.History
	Every   time.Duration `json:",omitempty"`
}

// withWriter returns the labels of a new snapshot.
func (r *Repository) withWriter(labels map[string]string) (map[string]string, error) {
	if r.options.History.ClusterID == "" {
		return labels, nil
	}
	raw, err := json.Marshal(writer{History: r.options.History, Every: r.options.Every})
	all := map[string]string{writerLabel: string(raw)}
	maps.Copy(all, labels)
	return all, err
}

// histories tells the snapshots of several clusters in one repository apart.
type histories struct {
	// own is Options.History, and owner the ID of the cluster that may write to the repository.
	own   backuprules.History
	owner string
}

func (h histories) describe(s Snapshot) backuprules.Backup {
	var w writer
	if json.Unmarshal([]byte(s.Labels[writerLabel]), &w) != nil {
		w.History.ClusterID = h.owner
	}
	if s.Damaged {
		w.History = h.own
	}
	return backuprules.Backup{ID: s.ID, At: s.Time, Node: s.Node, History: w.History, Every: w.Every}
}

// owned returns the snapshots that the cluster's retention and shrink guard look at.
func (h histories) owned(all []Snapshot) []Snapshot {
	return slices.DeleteFunc(slices.Clone(all), func(s Snapshot) bool { return !h.own.Owns(h.describe(s)) })
}

// choose returns the history whose last snapshot Latest stands for; see backuprules.Choose.
func (h histories) choose(all []Snapshot) (backuprules.History, error) {
	var readable []backuprules.Backup
	for _, s := range all {
		if !s.Damaged {
			readable = append(readable, h.describe(s))
		}
	}
	return backuprules.Choose(readable, h.own)
}

// isChosen reports whether Latest may stand for a snapshot. A damaged snapshot may be the cluster's last one, so it must
// fail the restore instead of being skipped.
func (l Listing) isChosen(s Snapshot) bool {
	return s.Damaged || l.chosen.Includes(l.histories.describe(s))
}

// needsChoice reports whether Latest is refused. A reader outside any cluster replaces no data, and gets the newest snapshot.
func (l Listing) needsChoice() bool { return l.Ambiguity != nil && l.histories.own.ClusterID != "" }

// latestID returns the ID that Latest stands for.
func (r *Repository) latestID(ctx context.Context) (string, error) {
	list, err := r.List(ctx)
	switch {
	case err != nil:
		return "", fmt.Errorf("find the latest backup, or name one with --backup: %w", err)
	case len(list.Snapshots) == 0:
		return "", fmt.Errorf("%w: no backup of %s has finished yet", ErrNoSnapshot, r.options.Volume)
	case list.needsChoice():
		return "", fmt.Errorf("%w; choose a backup with --backup", list.Ambiguity)
	}
	return list.Find(Latest).ID, nil
}

// HistoryName returns the name of the history that the repository was opened for.
func (r *Repository) HistoryName() string { return r.options.History.Name() }
