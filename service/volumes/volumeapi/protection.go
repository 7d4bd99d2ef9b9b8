package volumeapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// LostProtection returns a warning for each data protection setting, such as volume replication, that a
// service has in its old spec but not in its new spec. A rollback can remove such settings without the user
// intending it.
func LostProtection(serviceID string, old, next *swarm.ServiceSpec) []string {
	return LostProtectionBesides(nil, serviceID, old, next)
}

// LostProtectionBesides is LostProtection without the warnings that would repeat a question of ReplacedData.
func LostProtectionBesides(asked []api.Question, serviceID string, old, next *swarm.ServiceSpec) (out []string) {
	losesHA := false
	mounts, hasData := api.VolumeMounts(serviceID, next, 1), false
	for _, was := range api.VolumeMounts(serviceID, old, 1) {
		if was.ReadOnly {
			continue
		}
		hasData = true
		i := slices.IndexFunc(mounts, func(m api.VolumeMount) bool { return m.Source == was.Source })
		if i < 0 {
			isAboutVolume := func(q api.Question) bool {
				return q.Kind == api.QuestionReplaceData && strings.HasSuffix(q.Subject, ":"+was.Name)
			}
			if !slices.ContainsFunc(asked, isAboutVolume) {
				out = append(out, fmt.Sprintf("volume %s is no longer mounted: its data is kept, but the service runs without it", was.Name))
			}
			continue
		}
		before, _ := api.ReadVolumeSettings(was.Labels)
		after, _ := api.ReadVolumeSettings(mounts[i].Labels)
		losesHA = losesHA || before.HA && !after.HA
		for _, loss := range lostSettings(before, after) {
			out = append(out, "volume "+was.Source+" "+loss)
		}
	}
	for _, m := range api.DataMounts(&api.Service{Meta: api.Meta{ID: serviceID}, Spec: *old}, old, 1) {
		if !m.ReadOnly && !api.Global(old.Mode) && api.HasNoHome(next.Labels, m.Target) && !api.HasNoHome(old.Labels, m.Target) {
			out = append(out, fmt.Sprintf("with the label %s, new tasks may start on another node, without the data at %s", api.NoHomeLabel, m.Target))
		}
	}
	isReported := losesHA && !api.HasExclusiveLabel(old)
	if hasData && !isReported && api.NeedsLease(old) && !api.NeedsLease(next) {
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
	note(
		after.Copies < before.Copies,
		"loses volume replicas: %s goes from %d to %d, and the extra replicas are removed",
		api.CopiesLabel,
		before.Copies,
		after.Copies,
	)
	if len(out) > 1 { // High availability implies volume replicas, so one edit causes both losses.
		out = []string{strings.Join(out, ". It also ")}
	}
	replicated := before.Copies > 1 && after.Copies > 1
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
