package api

import (
	"fmt"
	"strings"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// HALabel makes a volume highly available: it gets a continuously updated volume replica, its writers run only while
// its home node renews their leases, and it fails over when these leases have expired.
const HALabel = SettingPrefix + "ha"

const (
	// HAFailover is the default time that the home node of a highly available volume must be down before a failover.
	// The lease of a running task lasts longer, so this time matters only if no task runs or the lease is short.
	HAFailover = 10 * time.Second
	// HACopyEvery is the shortest interval of continuous replication.
	HACopyEvery = time.Second
	// HALagLimit is the replication lag above which a highly available volume reports a problem.
	HALagLimit = time.Minute
)

// HAVolume returns the source of the first mount through which a spec writes a volume with HALabel, or "".
func HAVolume(spec *swarm.ServiceSpec) string {
	c := spec.TaskTemplate.ContainerSpec
	if c == nil {
		return ""
	}
	for i := range c.Mounts {
		m := &c.Mounts[i]
		isWrittenVolume := m.Type == mount.TypeVolume && m.Source != "" && !m.ReadOnly
		if isWrittenVolume && m.VolumeOptions != nil && IsHA(m.VolumeOptions.Labels) {
			return m.Source
		}
	}
	return ""
}

// IsHA reports whether the labels of a volume make it highly available. It is cheaper than ReadVolumeSettings.
func IsHA(labels map[string]string) bool {
	value, ok := labels[HALabel]
	return ok && parse.IsTrue(strings.TrimSpace(value))
}

// HAAdvice says how to give HALabel to the volumes that a phrase names. Unlike other labels of a volume, "shoal volume update"
// cannot set it.
func HAAdvice(volumes string, isInStack bool) string {
	where := `with volume-label in "shoal service update --mount-add"`
	if isInStack {
		where = `in the Compose file's top-level "volumes", and deploy again`
	}
	return fmt.Sprintf("add the label %s=true to %s %s", HALabel, volumes, where)
}

// haConflicts returns an error for each label that contradicts HALabel.
func (s *VolumeSettings) haConflicts(labels map[string]string) (problems []error) {
	conflict := func(label, need string) {
		problems = append(problems, fmt.Errorf("label %s=%s: %s=true requires %s: remove one of the two labels", label, labels[label], HALabel, need))
	}
	if labels[CopiesLabel] != "" && s.Copies == 1 {
		conflict(CopiesLabel, "a volume replica")
	}
	if s.NoPause {
		conflict(PauseLabel, "pauses for a consistent volume replica")
	}
	return problems
}

// applyHA changes the settings that HALabel implies.
func (s *VolumeSettings) applyHA(labels map[string]string) {
	s.Home = true
	s.NoPause = false
	s.Copies = max(s.Copies, 2)
	s.CopyEvery = HACopyEvery
	if _, isSet := labels[FailoverLabel]; !isSet {
		s.Failover = HAFailover
	}
}
