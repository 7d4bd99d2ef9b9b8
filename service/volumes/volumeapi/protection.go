package volumeapi

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
)

// LostProtection returns a warning for each data protection setting, such as volume replication, that a
// service has in its old spec but not in its new spec. A rollback can remove such settings without the user
// intending it.
func LostProtection(serviceID string, old, next *swarm.ServiceSpec) (out []string) {
	mounts, hasData := api.VolumeMounts(serviceID, next, 1), false
	for _, was := range api.VolumeMounts(serviceID, old, 1) {
		if was.ReadOnly {
			continue
		}
		hasData = true
		i := slices.IndexFunc(mounts, func(m api.VolumeMount) bool { return m.Source == was.Source })
		if i < 0 {
			out = append(out, fmt.Sprintf("volume %s is no longer mounted: its data is kept, but the service runs without it", was.Name))
			continue
		}
		before, _ := api.ReadVolumeSettings(was.Labels)
		after, _ := api.ReadVolumeSettings(mounts[i].Labels)
		for _, loss := range lostSettings(before, after) {
			out = append(out, "volume "+was.Source+" "+loss)
		}
	}
	if hasData && api.NeedsLease(old) && !api.NeedsLease(next) {
		out = append(out, fmt.Sprintf("the service loses the label %s: a node that is cut off no longer stops its task before a failover",
			api.ExclusiveCause(old)))
	}
	return slices.Compact(out)
}

func lostSettings(before, after api.VolumeSettings) (out []string) {
	note := func(lost bool, format string, args ...any) {
		if lost {
			out = append(out, fmt.Sprintf(format, args...))
		}
	}
	note(before.HA && !after.HA, "is no longer highly available: it loses %s=true", api.HALabel)
	replicated := before.Copies > 1 && after.Copies > 1
	note(
		after.Copies < before.Copies,
		"loses volume replicas: %s goes from %d to %d, and the extra replicas are removed",
		api.CopiesLabel,
		before.Copies,
		after.Copies,
	)
	note(
		replicated && !before.HA && after.CopyEvery > before.CopyEvery,
		"is replicated less often: %s goes from %s to %s",
		api.CopyEveryLabel,
		before.CopyEvery,
		after.CopyEvery,
	)
	note(replicated && before.Manual && !after.Manual, "fails over automatically: it loses %s=manual", api.FailoverLabel)
	note(after.NoHome && !before.NoHome, "no longer keeps the service on the node with its data: it gets %s=false", api.HomeLabel)
	note(after.NoPause && !before.NoPause, "is replicated and backed up while its files change: it gets %s=false", api.PauseLabel)
	note(after.Overlap && !before.Overlap, "may be written by two tasks during an update: it gets %s=true", api.VolumeOverlapLabel)
	note(after.Before == "" && before.Before != "", "is backed up without its command: it loses %s", api.BeforeBackupLabel)
	return out
}
