package migration

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// declareVolumes stores the volumes that a service of release 0.6.0 has requested in its Homes, and that the leader had not
// stored yet. Their tasks are still waiting.
func declareVolumes(ctx context.Context, s *store.Store) error {
	return s.Update(ctx, func(tx *store.Tx) error {
		for _, service := range slices.Collect(tx.Services.By(store.ByVolume, store.AnyVolume)) {
			for _, m := range writers.DeclaringMounts(service) {
				_, isStored := tx.Volumes.One(store.ByName, m.Name)
				if isStored || m.PerSlot || m.Type != api.DataVolume || !slices.Contains(service.Homes, m.Source) {
					continue
				}
				if err := tx.Put(api.NewVolume(m.Name, m.Labels)); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// adoptDataGroup takes the group of a service from the label in which release 0.6.0 has all of it.
func adoptDataGroup(s *api.Service) bool {
	group := api.HostPathsOf(s.Spec.Labels)
	if len(s.DataGroup.Data) > 0 || len(group.Data) == 0 {
		return false
	}
	s.DataGroup = group
	return true
}

// locateBackups records the home node as the place of the backups in a directory, which release 0.3.0 does not do. They
// could not be found after the volume has moved.
func locateBackups(v *api.Volume) bool {
	return eachBackup(v, func(b *api.VolumeBackup) bool {
		if v.Home == "" || !b.Plan.IsDirectory() || len(b.Locations) > 0 || b.At.IsZero() {
			return false
		}
		b.Locations = []api.BackupLocation{{NodeID: v.Home, At: b.At}}
		return true
	})
}

// addTrimmedPassphrases lets a schedule of release 0.3.0, which keeps the white space around a passphrase, also open a
// repository that a later client has created without it.
func addTrimmedPassphrases(v *api.Volume) bool {
	return eachBackup(v, func(b *api.VolumeBackup) bool {
		given := b.Plan.Passphrase.Reveal()
		trimmed := strings.TrimSpace(given)
		if len(b.Plan.Spellings) > 0 || trimmed == given || trimmed == "" {
			return false
		}
		b.Plan.Spellings = secret.NewAll([]string{given, trimmed})
		return true
	})
}

// eachBackup converts copies of a volume's backup records, and reports whether one of them has changed.
func eachBackup(v *api.Volume, convert func(*api.VolumeBackup) bool) (changed bool) {
	all := v.Backups()
	for i := range all {
		changed = convert(&all[i]) || changed
	}
	if changed {
		v.Backup, v.OtherBackups = &all[0], all[1:]
	}
	return changed
}

// markIncompleteRestore marks a running restore that has skipped damaged files. Release 0.4.0 says so only in a text.
func markIncompleteRestore(v *api.Volume) bool {
	if op := v.Operation; op == nil || op.Incomplete || !strings.Contains(op.Notice, ", INCOMPLETE: ") {
		return false
	}
	v.Operation = api.Clone(v.Operation)
	v.Operation.Incomplete = true
	return true
}

// retryRefusedTransfers removes the errors with which nodes of release 0.4.0 refuse to replicate a volume that has shrunk.
// Later nodes accept the transfer. The replica stays frozen until then, so it is not promoted automatically.
func retryRefusedTransfers(v *api.Volume) (changed bool) {
	v.Copies = slices.Clone(v.Copies)
	for i := range v.Copies {
		if c := &v.Copies[i]; c.Shrunk || strings.Contains(c.Problem, " has shrunk from ") {
			c.Shrunk, c.Problem, c.Failures = false, "", 0
			c.TriedAt = time.Time{} // The next transfer starts at once.
			changed = true
		}
	}
	return changed
}
