package releases

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/store"
)

// migrationRetry is the delay before a failed conversion is retried.
const migrationRetry = 10 * time.Second

// RunMigration converts the objects that are stored as configs. It runs on the leader until ctx is canceled.
func RunMigration(ctx context.Context, s *store.Store, log *zap.Logger) error {
	return s.RunOnChange(ctx, func() (again time.Duration) {
		if err := Migrate(ctx, s); err != nil && ctx.Err() == nil {
			log.Warn("cannot convert the releases of stacks; retrying", zap.Error(err))
			return migrationRetry
		}
		return 0
	}, legacyKind)
}

// Migrate converts the objects that are stored as configs. Each object changes its form
// in one transaction, and readers accept any mixture of the forms, so the next leader can continue after a crash.
func Migrate(ctx context.Context, s *store.Store) error {
	v := s.View()
	var ids []string
	for f := range legacyConfigs(v, legacyPrefix) {
		ids = append(ids, f.ID)
	}
	return s.UpdateEach(ctx, ids, convert)
}

func convert(tx *store.Tx, id string) error {
	f, ok := tx.Configs.Get(id)
	if !ok {
		return nil
	}
	o := fromLegacy(f)
	switch {
	case o == nil:
		return nil // A damaged config stays as it is. Readers ignore it.
	case isSuperseded(&tx.View, o):
		return Delete(tx, o)
	}
	if err := Put(tx, o); err != nil {
		return fmt.Errorf("convert %s: %w", f.Spec.Name, err)
	}
	return nil
}
