package backuprules

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// History identifies the cluster that saves a backup. A restored cluster has the ID of the original, which may still be
// running. Backups store this type, so its fields must not change.
type History struct {
	ClusterID string
	// RestoredAt is api.Cluster.RestoredAt. Each shorter prefix is the history of an ancestor.
	RestoredAt []time.Time `json:",omitempty"`
}

// HistoryOf returns the history that a cluster writes.
func HistoryOf(c *api.Cluster) History { return History{ClusterID: c.ID, RestoredAt: c.RestoredAt} }

// Name returns the ID by which users know the history.
func (h History) Name() string {
	text := []byte(h.ClusterID)
	for _, at := range h.RestoredAt {
		text = fmt.Append(text, " ", at.UnixNano())
	}
	return fmt.Sprintf("%.4x", sha256.Sum256(text))
}

// Began returns when the cluster was restored, or the zero time for an original cluster.
func (h History) Began() time.Time {
	if len(h.RestoredAt) == 0 {
		return time.Time{}
	}
	return h.RestoredAt[len(h.RestoredAt)-1]
}

// Equal reports whether two histories are the same.
func (h History) Equal(other History) bool {
	return h.ClusterID == other.ClusterID && slices.EqualFunc(h.RestoredAt, other.RestoredAt, time.Time.Equal)
}

func (h History) afterRestores(n int) History {
	return History{ClusterID: h.ClusterID, RestoredAt: h.RestoredAt[:n]}
}

// branchedFrom returns the time of the restore that has separated the history from an ancestor.
func (h History) branchedFrom(other History) (at time.Time, isAncestor bool) {
	n := len(other.RestoredAt)
	if n >= len(h.RestoredAt) || !h.afterRestores(n).Equal(other) {
		return time.Time{}, false
	}
	return h.RestoredAt[n], true
}

// Includes reports whether the history's cluster has saved a backup, or an ancestor has saved it before the restore.
func (h History) Includes(b Backup) bool {
	until, isAncestor := h.branchedFrom(b.History)
	return h.Equal(b.History) || isAncestor && !b.At.After(until)
}

// Owns is like Includes for a cluster that writes to a target. Only one cluster ID can write there, so the backups with
// another ID were taken over.
func (h History) Owns(b Backup) bool { return h.Includes(b) || b.History.ClusterID != h.ClusterID }

// silenceLimit returns how long after a backup its cluster may still be in use without saving another one.
func (b Backup) silenceLimit() time.Duration { return max(api.RecentBackup, 2*b.Every) }

// isContinued reports whether another cluster has continued an ancestor's backup, and may still rely on it.
func (h History) isContinued(b Backup, newest []Backup, now time.Time) bool {
	return slices.ContainsFunc(newest, func(last Backup) bool {
		isRecent := now.Sub(last.At) < last.silenceLimit()
		return !h.Includes(last) && last.History.Includes(b) && (isRecent || last.History.Equal(b.History))
	})
}

// NewestOfEach returns the last backup of each history, newest first.
func NewestOfEach(all []Backup) (newest []Backup) {
	for _, b := range slices.Backward(all) {
		if !slices.ContainsFunc(newest, func(n Backup) bool { return n.History.Equal(b.History) }) {
			newest = append(newest, b)
		}
	}
	return newest
}

// Choose returns the history to restore from: that of the restoring cluster or of its nearest ancestor, or else that of
// the newest backup. own is zero outside a cluster. If other clusters were still saving backups at the end, Choose
// returns the newest history together with an error that names them all.
func Choose(all []Backup, own History) (History, error) {
	newest := NewestOfEach(all)
	if len(newest) == 0 {
		return own, nil
	}
	for n := len(own.RestoredAt); n >= 0; n-- {
		h := own.afterRestores(n)
		if slices.ContainsFunc(newest, func(b Backup) bool { return h.Equal(b.History) }) {
			return h, nil
		}
	}
	last := newest[0]
	candidates := []string{last.DescribeHistory()}
	for _, other := range newest[1:] {
		if wasStillSaving(other, last) {
			candidates = append(candidates, other.DescribeHistory())
		}
	}
	if len(candidates) > 1 {
		return last.History, fmt.Errorf("%d clusters were saving backups to this target at the same time, and shoal cannot tell which is the real one: %s",
			len(candidates), strings.Join(candidates, " and "))
	}
	return last.History, nil
}

// wasStillSaving reports whether the cluster whose last backup is other may have been in use at the newest backup.
func wasStillSaving(other, newest Backup) bool {
	silence := newest.At.Sub(other.At)
	ranInParallel := other.History.ClusterID == newest.History.ClusterID && other.At.After(newest.History.Began())
	_, isDescendant := other.History.branchedFrom(newest.History)
	switch {
	case !ranInParallel || silence > other.silenceLimit():
		return false
	case !isDescendant:
		// A forgotten rehearsal keeps saving after the real cluster is lost, and the restore may come days later.
		return true
	case other.Every > 0:
		// The original has outlived a copy, as after a rehearsal. That is clear once the copy has missed a backup.
		return silence < other.Every+other.Every/2
	}
	return Sequence(newest.ID) <= Sequence(other.ID)+1
}

// DescribeHistory describes the history of which this is the last backup.
func (b Backup) DescribeHistory() string {
	const layout = time.DateTime + " MST"
	origin := "the original cluster"
	if began := b.History.Began(); !began.IsZero() {
		origin = "restored at " + began.UTC().Format(layout)
	}
	return fmt.Sprintf("history %s (%s; last backup %s, saved by %s at %s)", b.History.Name(), origin, b.ID, b.Node, b.At.UTC().Format(layout))
}
