package backups

import (
	"context"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/lib/moments"
)

// A continuous backup removes its own moments as they expire. The scheduled backups remove the timelines that have ended.

// removeEndedTimelines follows a complete backup. all has the backups of all histories.
func (s *saver) removeEndedTimelines(ctx context.Context, all []Backup) error {
	if isRestoring(s.View()) {
		return nil
	}
	index, err := moments.Open(ctx, s.archive)
	if err != nil {
		return err
	}
	var ended []string
	for _, m := range index.Newest {
		if hasEnded(m, s.policy(), s.request.IsContinuous(), forRules(all)) {
			ended = append(ended, m.History.Name())
		}
	}
	freed, err := s.archive.RemoveMoments(ctx, ended)
	s.outcome.Freed += freed
	return err
}

// hasEnded reports whether nobody needs the timeline with a newest moment anymore. isContinuous says whether the cluster
// itself still stores moments.
func hasEnded(newest moments.Moment, p backuprules.Policy, isContinuous bool, all []backuprules.Backup) bool {
	switch {
	case p.Now.Sub(newest.At) <= newest.Timeline.Span:
		return false
	case newest.History.Equal(p.History):
		return !isContinuous
	case p.TakeOver || newest.History.ClusterID != p.History.ClusterID:
		return true
	}
	// An idle cluster stores no moments, but it keeps saving scheduled backups.
	isAlive := slices.ContainsFunc(all, func(b backuprules.Backup) bool {
		return b.History.Equal(newest.History) && !p.History.Includes(b)
	})
	silence := max(api.RecentBackup, 2*newest.Every, newest.Timeline.Span)
	return !isAlive && p.History.Includes(newest.ForRules()) && p.Now.Sub(p.History.Began()) > silence
}

// pruneInterval returns how often a continuous backup removes its expired moments.
func pruneInterval(span time.Duration) time.Duration { return min(span/2, time.Hour) }
