package membership

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// formatRetry is the delay before a failed change of the data format is retried.
const formatRetry = 10 * time.Second

// KeepDataFormat raises the format of this manager's data directory once the data version has risen. Older daemons
// then refuse the directory, and installers and upgrades look at the format before they replace the binary.
func (m *Manager) KeepDataFormat(ctx context.Context) error {
	return m.cfg.Store.RunOnChange(ctx, func() (again time.Duration) {
		record := m.cfg.Record
		version, format := m.cfg.Store.View().DataVersion(), versionedFormat
		if version >= api.CurrentVersion {
			format = convertedFormat
		}
		if version == 0 || record.Get().Format >= format && !record.HasUnsavedChange() {
			return 0
		}
		if err := record.Change(func(id *Identity) { id.Format = max(id.Format, format) }); err != nil {
			m.cfg.Log.Warn("cannot save the new format of the data directory; retrying", zap.Error(err))
			return formatRetry
		}
		return 0
	}, api.KindDataVersion)
}
