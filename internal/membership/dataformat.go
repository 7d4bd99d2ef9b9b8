package membership

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// formatRetry is the delay before a failed change of the data format is retried.
const formatRetry = 10 * time.Second

// KeepDataFormat raises the format of this manager's data directory once the cluster stores kinds that release 0.4.0 cannot
// read. Installers and upgrades look at the format before they replace the binary. Until it is saved, an older daemon
// still stops at the first such entry of the Raft log.
func (m *Manager) KeepDataFormat(ctx context.Context) error {
	return m.cfg.Store.RunOnChange(ctx, func() (again time.Duration) {
		record := m.cfg.Record
		isSaved := record.Get().Format >= releasesFormat && !record.HasUnsavedChange()
		if isSaved || m.cfg.Store.View().DataVersion() < api.Version05 {
			return 0
		}
		if err := record.Change(func(id *Identity) { id.Format = releasesFormat }); err != nil {
			m.cfg.Log.Warn("cannot save the new format of the data directory; retrying", zap.Error(err))
			return formatRetry
		}
		return 0
	}, api.KindDataVersion)
}
