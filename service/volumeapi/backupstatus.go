package volumeapi

import "shoal/internal/api"

// backupStatus returns what clients may see of a volume's backups, or nil if it has none.
func backupStatus(b *api.VolumeBackup) *api.BackupStatus {
	if b == nil {
		return nil
	}
	return &api.BackupStatus{
		Target: b.Plan.Target.URL, Every: b.Plan.Every, Keep: b.Plan.Keep, Verify: b.Plan.Verify,
		At: b.At, VerifiedAt: b.VerifiedAt, EarlierAt: b.EarlierAt, Problem: b.Problem,
	}
}
