package images

import (
	"context"
	"time"

	"github.com/shoal-cluster/shoal/task/reclaim"
)

// Reclaimable returns the stored images that the engine has, too, as a source of disk space.
func (s *Store) Reclaimable() reclaim.Source {
	return reclaim.Source{
		Name:    "stored images",
		Class:   reclaim.Spare,
		Dirs:    func(context.Context) []string { return []string{s.cfg.Dir} },
		IsDue:   reclaim.IsLow,
		Free:    s.removeSpares,
		Backoff: time.Minute,
	}
}

func (s *Store) removeSpares(ctx context.Context, _ string, isEnough func() bool) error {
	if !s.importing.TryLock() {
		return nil
	}
	defer s.importing.Unlock()
	for id := range s.index() {
		if isEnough() {
			break
		}
		if _, err := s.cfg.Engine.ImageInfo(ctx, id); err != nil {
			continue // The store may have the only copy.
		}
		if err := s.remove(map[string]bool{id: true}); err != nil {
			return err
		}
	}
	return nil
}
