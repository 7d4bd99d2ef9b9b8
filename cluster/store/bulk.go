package store

import (
	"context"
	"errors"
	"slices"
)

// bulkSize is the number of IDs that UpdateEach tries to handle in one transaction.
const bulkSize = 500

// UpdateEach calls change for each ID, and commits the writes in as many transactions as their size requires. Only the
// writes for one ID are atomic. After an error, the writes for earlier IDs may have been committed. Like the function
// of Update, change may run more than once, and must have no side effects.
func (s *Store) UpdateEach(ctx context.Context, ids []string, change func(tx *Tx, id string) error) error {
	return s.updateInChunks(ctx, ids, bulkSize, change)
}

func (s *Store) updateInChunks(ctx context.Context, ids []string, size int, change func(tx *Tx, id string) error) error {
	for chunk := range slices.Chunk(ids, size) {
		err := s.Update(ctx, func(tx *Tx) error {
			for _, id := range chunk {
				if err := change(tx, id); err != nil {
					return err
				}
			}
			return nil
		})
		if errors.Is(err, ErrTooLarge) && len(chunk) > 1 {
			err = s.updateInChunks(ctx, chunk, (len(chunk)+1)/2, change)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
