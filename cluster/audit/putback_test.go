package audit

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestUnsentEntriesOutliveRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCollector()
		c.Add(api.AuditEntry{Action: "exec"})
		stored := 0
		for _, result := range []error{errors.New("no leader"), nil} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			_ = c.Run(ctx, func(_ context.Context, batch []api.AuditEntry) error {
				if result == nil {
					stored += len(batch)
				}
				return result
			})
			cancel()
		}
		if stored != 1 {
			t.Errorf("%d entries were stored, want 1", stored)
		}
	})
}
